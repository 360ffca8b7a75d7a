package simulation

import (
	"fmt"
	"slices"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// searchScenario is a short script for the search.
//
// A pause, a stopped cache and a late write end when the script ends. So end a script at the moment when an outdated
// action would do the most harm, which is usually while the last holder is working.
type searchScenario struct {
	name     string
	setUp    func(*world) // runs without faults
	script   func(*world)
	outcomes []string // of the requests, in the order of their submission; "|" separates alternatives
	// noRestart is set if no request may begin its work twice.
	noRestart bool
	// unknownToHistoryCheck is set if the checker of the real-time tests does not model a feature of the scenario. The
	// simulator's own invariants still apply.
	unknownToHistoryCheck bool
	// singleReplica runs the scenario with one replica, and only with singleReplicaFaults.
	singleReplica bool
}

const (
	// stepTime is how long a script waits for a step. It exceeds every grace period.
	stepTime = 80 * time.Second
	// briefWork ends before the script does.
	briefWork = 3 * time.Second
	// lastingWork outlasts a fault that begins before the work does.
	lastingWork = minFaultTime + 10*time.Second
)

// step waits for a step of a script. If faults delay the step for too long, the script continues without it.
func (w *world) step(what string, condition func() bool) { w.stepWithin(stepTime, what, condition) }

func (w *world) stepWithin(limit time.Duration, what string, condition func() bool) {
	if !w.runUntil(limit, condition) && w.plan.missedStep == "" {
		w.plan.missedStep = fmt.Sprintf("expected within %s: %s", limit, what)
	}
}

// countedAgain returns how much a crash can delay a step that waits for a timer. A new replica begins some timers again
// (docs/reference/controller.md#controller-restarts), which matters only if there is no other replica.
func (w *world) countedAgain(timer time.Duration) time.Duration {
	if w.singleReplica {
		return restartTime + timer
	}
	return 0
}

// stepStart submits a request, and waits for its work to begin.
func (c *cluster) stepStart(r request) *request {
	submitted := c.submit(r)
	c.world.step(submitted.name+" starts", submitted.started)
	return submitted
}

// stepStartAfter is like stepStart, and checks that the work of a holder has ended by then.
func (c *cluster) stepStartAfter(holder *request, r request) {
	next := c.stepStart(r)
	if next.started() && holder.isRunning() && holder.runs[0].began < next.created {
		c.world.failf("capacity: %s has started beside %s", next.name, holder.name)
	}
}

// stepHolds waits until a lock names a request as its holder, which is before the request's work begins.
func (r *request) stepHolds() {
	r.cluster.world.step(r.name+" is granted the lock", func() bool { return r.cluster.holds(r) || r.started() })
}

func withMutex(w *world)    { w.withLocks(spec{}, "a") }
func withTwoLocks(w *world) { w.withLocks(spec{}, "a", "b") }
func withRecords(w *world)  { w.withLocks(spec{Remember: 5}, "a") }
func withHub(w *world)      { w.withHubLock(spec{}) }

func withKeysForTwo(w *world) { w.withLocks(spec{PerKey: true, Capacity: new(int32(2))}, "a") }

// mergeScenarios are searched before each merge.
var mergeScenarios = []searchScenario{
	{
		name:  "handover",
		setUp: withMutex,
		script: func(w *world) {
			w.local.submit(request{kind: job, locks: "a", duration: briefWork})
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The first claim must be renewed, and the second has a timeout that it does not reach.
		name:  "claims",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 15 * time.Second, renewSeconds: 10})
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork, timeout: 30})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The Job is held back at the moment of its grant, and is resumed after the next request has passed it.
		name:  "held-back",
		setUp: withMutex,
		script: func(w *world) {
			postponed := w.local.submit(request{kind: job, locks: "a", duration: 2 * lastingWork})
			postponed.stepHolds()
			postponed.holdBack()
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			postponed.resume()
			w.step("the resumed Job is running", postponed.isRunning)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The Job is deleted without its pod.
		name:  "deleted-job",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(time.Second)
			holder.deleteJob(true)
			w.runFor(lastingWork - time.Minute)
			w.stepWithin(stepTime+w.countedAgain(protocol.PodCreationGrace), "the waiter starts", waiter.started)
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		// The Job controller has begun to create a pod when the Job is deleted.
		name:  "late-pod",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.submit(request{kind: job, locks: "a", duration: briefWork})
			holder.controller.behindUntil = w.now + 2*stepTime
			w.step("the Job is resumed", func() bool { return !*holder.storedJob().Spec.Suspend })
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			deleted := holder.storedJob()
			holder.deleteJob(false)
			w.runFor(30 * time.Second)
			if !*deleted.Spec.Suspend {
				holder.runPod(holder.controller.createPod(&deleted.Spec.Template, 0))
			}
			holder.controller.behindUntil = 0
			w.stepWithin(stepTime+w.countedAgain(protocol.PodCreationGrace), "the waiter starts", waiter.started)
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		name:  "revoked-job",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", duration: lastingWork})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(time.Second)
			w.local.revoke("a")
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The Job has run and allows no second attempt, so it fails.
		name:  "revoked-without-retries",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, locks: "a", duration: time.Hour})
			w.local.revoke("a")
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		noRestart: true,
		outcomes:  []string{v1alpha1.ReasonRevoked, succeeded},
	},
	{
		name:  "regranted-job",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", duration: lastingWork})
			w.local.revoke("a")
			w.step("the Job starts again", func() bool { return len(holder.runs) > 1 })
		},
		outcomes: []string{succeeded},
	},
	{
		name:  "revoked-claim",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 10 * time.Second})
			w.runFor(time.Second)
			w.local.revoke("a")
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		// The application queues behind a claim, and works for longer than its lease.
		name:  "queued-lease",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			w.local.stepStart(request{kind: program, locks: "a", duration: 20 * time.Second})
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// The application acquires the free lock directly, and works for longer than its lease.
		name:  "renewed-lease",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: program, locks: "a", duration: 20 * time.Second})
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		name:  "expired-lease",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: program, locks: "a", duration: lastingWork})
			w.crash(holder.process)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{"", succeeded},
	},
	{
		name:  "full-semaphore",
		setUp: func(w *world) { w.withLocks(spec{Slots: []string{"a1", "a2"}}, "a") },
		script: func(w *world) {
			w.local.submit(request{kind: claim, locks: "a", duration: briefWork})
			w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// The hold is revoked after the pod has succeeded, but before the Job controller has counted it.
		name:  "once",
		setUp: withRecords,
		script: func(w *world) {
			first := w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", once: "x", duration: briefWork})
			second := w.local.submit(request{kind: job, locks: "a", once: "x"})
			w.step("the pod ends", func() bool { return !first.isRunning() })
			w.runFor(time.Millisecond)
			w.local.revoke("a")
			w.step("the second Job is skipped", second.ended)
		},
		outcomes: []string{succeeded, v1alpha1.ReasonAlreadyDone},
	},
	{
		// An application acquires b between the writes to a and b, which forces a rollback.
		name:  "multi-lock",
		setUp: withTwoLocks,
		script: func(w *world) {
			w.extraDelay = func(_ *connection, written client.Object) time.Duration {
				l, isLock := written.(*v1alpha1.DistLock)
				if !isLock || l.Name != "b" || len(l.Status.Holders) == 0 {
					return 0
				}
				w.extraDelay = nil
				w.local.submit(request{kind: program, locks: "b", duration: briefWork})
				return 50 * time.Millisecond
			}
			w.local.stepStart(request{kind: job, locks: "a,b", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		name:  "supersede",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			older := w.local.submit(deploy())
			w.runFor(time.Second) // a new replica cannot order Jobs from the same second (docs/jobs/supersede.md)
			newest := deploy()
			newest.duration = lastingWork
			successor := w.local.stepStart(newest)
			// A replica that has not seen the successor can start the older Job, if a second fault delays the other replica
			// (docs/reference/controller.md#stale-caches).
			isUnaware := func(r *replica) bool { return !r.hasCached(successor) }
			mayStart := len(w.plan.injections) > 1 && slices.ContainsFunc(w.local.liveReplicas(), isUnaware)
			if older.started() && !mayStart && !w.plan.impairsTwoReplicas() {
				w.failf("supersede: %s has started", older.name)
			}
		},
		outcomes: []string{succeeded, v1alpha1.ReasonSuperseded + "|" + succeeded, succeeded},
	},
	{
		name:  "yield",
		setUp: func(w *world) { w.withLocks(withStartTimeout(10), "a") },
		script: func(w *world) {
			stuck := w.local.submit(request{kind: job, locks: "a", obstacle: badImage, cronJob: w.local.createCronJob("broken", "a")})
			w.runFor(time.Second)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
			stuck.removeObstacle()
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// An application uses an idle key directly. The key is then deleted with a raised token, and created again.
		name: "idle-key",
		setUp: func(w *world) {
			w.keyRetention = 10 * time.Second
			w.withLocks(spec{PerKey: true}, "a")
		},
		script: func(w *world) {
			first := w.local.submit(request{kind: claim, locks: "a.1", duration: briefWork})
			w.step("the claim ends", first.ended)
			w.runFor(time.Second)
			if w.local.lock("a.1") != nil {
				w.local.raise("a.1", 1_000_000)
			}
			second := w.local.submit(request{kind: program, locks: "a.1", duration: 15 * time.Second})
			w.step("the application ends", second.ended)
			isDeleted := func() bool { return w.local.lock("a.1") == nil }
			w.stepWithin(15*time.Second+w.countedAgain(w.keyRetention), "the idle key is deleted", isDeleted)
			w.local.stepStart(request{kind: claim, locks: "a.1", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model raised tokens
	},
	{
		// A parent is deleted while its key is held, and is created again with a lower capacity.
		name:  "recreated-parent",
		setUp: withKeysForTwo,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: claim, locks: "a.1", duration: 10 * time.Second})
			w.local.deleteLock("a")
			w.local.createLock("a", spec{PerKey: true, Capacity: new(int32(1))})
			w.local.stepStartAfter(holder, request{kind: claim, locks: "a.1", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// A parent stops allowing a namespace, which then requests an existing key and a new one.
		name: "removed-namespace",
		setUp: func(w *world) {
			w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
			w.local.complete(request{kind: claim, locks: "a.1", guest: true})
		},
		script: func(w *world) {
			w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
			w.runFor(time.Millisecond)
			w.local.submit(request{kind: claim, locks: "a.1", guest: true, timeout: 5})
			w.local.submit(request{kind: claim, locks: "a.2", guest: true, timeout: 5})
			w.step("both claims time out", w.allEnded)
		},
		outcomes:              []string{succeeded, v1alpha1.ReasonWaitTimeout, v1alpha1.ReasonWaitTimeout},
		unknownToHistoryCheck: true, // it does not model requests from other namespaces
	},
	{
		name:  "hub",
		setUp: withHub,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, locks: "a", duration: briefWork})
			w.hub.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model hubs
	},
	{
		// The hub revokes a member's hold just after the member has confirmed it.
		name:  "revoked-at-hub",
		setUp: withHub,
		script: func(w *world) {
			w.local.submit(request{kind: job, jobShape: withRetry, locks: "a", duration: 20 * time.Second})
			w.step("the member uses the hub's grant", func() bool {
				return slices.ContainsFunc(w.hub.list("LockClaim"), isConfirmedGrant) || len(w.local.lock("a").Status.Holders) > 0
			})
			w.hub.revoke("a")
			w.hub.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model hubs
	},
	{
		// Two requests wait at the same time, and start in their order.
		name: "order",
		setUp: func(w *world) {
			withMutex(w)
			w.strictOrder = true
		},
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 10 * time.Second})
			w.local.submit(request{kind: job, locks: "a", duration: briefWork})
			w.runFor(4 * time.Second)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		name:  "deleted-waiting-claim",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 5 * time.Second})
			w.local.queue(request{kind: claim, locks: "a"}).withdraw()
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, "", succeeded},
	},
	{
		name:  "deleted-waiting-job",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 5 * time.Second})
			w.local.queue(request{kind: job, locks: "a"}).deleteJob(false)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, aborted, succeeded},
	},
	{
		// The session is new, and its process works for longer than a lease and then dies.
		name:  "session",
		setUp: withMutex,
		script: func(w *world) {
			w.local.createLock("s", spec{})
			holder := w.local.stepStart(request{kind: program, locks: "a", session: "s", duration: time.Hour})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(20 * time.Second)
			w.crash(holder.process)
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{"", succeeded},
	},
	{
		// The process is paused, so it does not release its revoked hold.
		name:  "revoked-session",
		setUp: withTwoLocks,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: program, locks: "a", session: "b", duration: time.Hour})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(6 * time.Second)
			w.local.revoke("a")
			w.pause(holder.process, time.Minute)
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		name:  "startup",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(startup("first", briefWork))
			w.local.stepStart(startup("second", lastingWork))
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The node reboots just after the pod has become Ready, so the pod starts again under an old status.
		name:  "startup-reboot",
		setUp: withMutex,
		script: func(w *world) {
			first := w.local.stepStart(startup("first", briefWork))
			w.step("the pod is Ready", first.ended)
			first.duration = lastingWork
			first.starting.reboot(time.Millisecond)
			w.step("the pod starts again", func() bool { return len(first.runs) > 1 })
			w.local.submit(startup("second", briefWork))
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		name:  "startup-yield",
		setUp: withMutex,
		script: func(w *world) {
			bad := w.local.stepStart(w.replicaOf("shop-bad"))
			good := w.local.submit(w.replicaOf("shop-good"))
			if bad.started() {
				bad.starting.crashLoop()
			}
			w.step("the other revision starts", good.started)
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		// A script uses the same name for each of its claims.
		name:  "reused-claim-name",
		setUp: withMutex,
		script: func(w *world) {
			first := w.local.submit(request{kind: claim, locks: "a", objectName: "deploy", duration: briefWork})
			if w.runUntil(time.Hour, first.ended) {
				w.local.stepStart(request{kind: claim, locks: "a", objectName: "deploy", duration: lastingWork})
				w.local.submit(request{kind: claim, locks: "a"})
			}
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// A waiting Job is replaced just after its grant, as by Helm's before-hook-creation.
		name:  "reused-job-name",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			first := w.local.queue(request{kind: job, locks: "a", objectName: "migrate", duration: briefWork})
			other := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			first.stepHolds()
			first.deleteJob(false)
			w.runUntil(time.Hour, func() bool {
				return first.ended() && !slices.ContainsFunc(first.controller.pods, func(p *pod) bool { return p.stored != nil })
			})
			w.local.submit(request{kind: job, locks: "a", objectName: "migrate", duration: briefWork})
			w.step("the claim starts", other.started)
		},
		outcomes: []string{succeeded, aborted, succeeded, succeeded},
	},
}

func isConfirmedGrant(o client.Object) bool {
	c := o.(*v1alpha1.LockClaim)
	return lockclaim.IsGranted(c) && !lockclaim.IsUnusedGrant(c)
}
