package simulation

import (
	"slices"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// searchScenario is a short script for the search.
//
// A pause, a stopped cache and a late write end when the script ends. So end a script at the moment when an outdated
// action would do the most harm, which is usually while the last holder is working.
type searchScenario struct {
	name     string
	setUp    func(*world) // runs without faults
	script   func(*world)
	outcomes []string // of the requests, in the order of their submission
	// unknownToHistoryCheck is set if the checker of the real-time tests does not model a feature of the scenario.
	unknownToHistoryCheck bool
	// singleReplica runs the scenario with one replica, and only with lost requests and responses.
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
func (w *world) step(what string, condition func() bool) {
	if !w.runUntil(stepTime, condition) && w.plan.missedStep == "" {
		w.plan.missedStep = what
	}
}

// stepStart submits a request, and waits for its work to begin.
func (c *cluster) stepStart(r request) *request {
	submitted := c.submit(r)
	c.world.step(submitted.name+" starts", submitted.started)
	return submitted
}

func withMutex(w *world)    { w.withLocks(spec{}, "a") }
func withTwoLocks(w *world) { w.withLocks(spec{}, "a", "b") }
func withRecords(w *world)  { w.withLocks(spec{Remember: 5}, "a") }
func withHub(w *world)      { w.withHubLock(spec{}) }

var searchScenarios = []searchScenario{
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
		// The Job is deleted without its pod.
		name:  "deleted-job",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(time.Second)
			holder.deleteJob(true)
			w.runFor(lastingWork - time.Minute)
			w.step("the waiter starts", waiter.started)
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
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{aborted, succeeded},
	},
	{
		name:  "revoked-job",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
			waiter := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			w.runFor(time.Second)
			w.local.revoke("a")
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		name:  "regranted-job",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, locks: "a", duration: lastingWork})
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
			first := w.local.stepStart(request{kind: job, locks: "a", once: "x", duration: briefWork})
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
			w.local.submit(deploy())
			newest := deploy()
			newest.duration = lastingWork
			w.local.stepStart(newest)
		},
		outcomes: []string{succeeded, v1alpha1.ReasonSuperseded, succeeded},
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
			w.withLocks(spec{PerKey: true}, "a")
			for _, r := range w.local.replicas {
				r.options.Replica.Keys.Retention = 10 * time.Second
			}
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
			// A replica whose cache still has a deleted claim keeps queuing it, so a fault can keep the key in use.
			deleted := w.runUntil(15*time.Second, func() bool { return w.local.lock("a.1") == nil })
			if !deleted && len(w.plan.injections) == 0 {
				w.failf("the idle key was not deleted")
			}
			w.local.stepStart(request{kind: claim, locks: "a.1", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded, succeeded},
		unknownToHistoryCheck: true,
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
		unknownToHistoryCheck: true,
	},
	{
		name:  "hub",
		setUp: withHub,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, locks: "a", duration: briefWork})
			w.hub.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true,
	},
	{
		// The hub revokes a member's hold just after the member has confirmed it.
		name:  "revoked-at-hub",
		setUp: withHub,
		script: func(w *world) {
			w.local.submit(request{kind: job, locks: "a", duration: 20 * time.Second})
			w.step("the member uses the hub's grant", func() bool {
				return slices.ContainsFunc(w.hub.list("LockClaim"), isConfirmedGrant) || len(w.local.lock("a").Status.Holders) > 0
			})
			w.hub.revoke("a")
			w.hub.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true,
	},
}

func isConfirmedGrant(o client.Object) bool {
	c := o.(*v1alpha1.LockClaim)
	return lockclaim.IsGranted(c) && !lockclaim.IsUnusedGrant(c)
}
