package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// healthyFeatures are those with which nothing ever needs an intervention.
var healthyFeatures = sets.New(
	"capacity", "slots", "minHold", "lockDelay", "perKey", "hub", "lostAfter", "multi-lock", "mode", "once", "tick", "ahead", "skip", "timeout",
	"guest", "long-queue", "long-work", "small-limits", "supersede", "cancel", "minToken", "lease", "renew", "before-1.36", "raise", "maintenance",
	"startup", "hold-back", "suspended",
)

// blockingFeatures can block a request for good.
var blockingFeatures = sets.New("permits", "edit-capacity", "edit-namespaces", "hub-behind", "partition")

// diagnosisSeeds is a fifth of the schedules, because each runs doctor or describe many times.
func diagnosisSeeds() (all []uint64) {
	for i := range *seeds / 5 {
		all = append(all, *firstSeed+i)
	}
	return all
}

// observedSchedule runs a random workload, in which nobody intervenes for five minutes. watch starts the checks.
func observedSchedule(w *world, g *generator, watch func(*observer)) {
	g.createLocks()
	for _, c := range w.clusters() {
		watch(c.observe())
	}
	for range 4 + w.rand.IntN(6) {
		w.after(w.randomDuration(20*time.Second), nil, g.submitRequest)
	}
	for range 4 {
		w.after(w.randomDuration(20*time.Second), nil, pick(w, g.administer, g.injectFault))
	}
	w.runFor(5 * time.Minute)
}

// doctor finds no problem at any time of a healthy run, in a member or at its hub.
func TestDiagnosis_HealthyRun(t *testing.T) {
	t.Parallel()
	for _, seed := range diagnosisSeeds() {
		simulate(t, seed, func(w *world) {
			g := newGenerator(w)
			g.enabled = g.enabled.Intersection(healthyFeatures)
			observedSchedule(w, g, func(o *observer) {
				for at := time.Second; at < 5*time.Minute; at += at/4 + time.Second {
					w.after(at, nil, func() {
						o.checkStartupsAreNamed()
						o.checkHealthy(true)
					})
				}
			})
		})
	}
}

// checkHealthy fails if doctor reports a problem. Doctor waits for the controller to remove an orphan, but the controller cannot run during
// a simulated command. With mayRepeat, such a report therefore counts only if it is still there a second later.
func (o *observer) checkHealthy(mayRepeat bool) {
	w := o.cluster.world
	problems, _ := o.doctor()
	if len(problems) == 0 {
		return
	}
	if mayRepeat && len(problems) == 1 && isAboutOrphan(problems[0]) {
		w.after(time.Second, nil, func() { o.checkHealthy(false) })
		return
	}
	w.failf("doctor reports in %s: %v", o.cluster.name, problems)
}

// isAboutOrphan reports whether a problem blames the controller for a hold or waiter whose Job or claim is gone.
func isAboutOrphan(p diagnosis.Problem) bool {
	mentions := func(ref *v1alpha1.ObjectRef) bool { return strings.HasSuffix(p.Message, diagnosis.OrphanText(ref)) }
	return p.Reason == diagnosis.ControllerStalled && (mentions(protocol.JobRef("", "")) || mentions(protocol.ClaimRef("", "")))
}

// A request that waits at the limit of holders is told so, and doctor warns. One that lacks permits is not.
func TestDiagnosis_HolderLimit(t *testing.T) {
	t.Parallel()
	limit := fmt.Sprintf("the limit of %d holders", v1alpha1.MaxHolders)
	for capacity, want := range map[int32]bool{v1alpha1.MaxHolders: false, v1alpha1.MaxHolders + 2: true} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{Capacity: &capacity}, "a")
			o := w.local.observe()
			for range v1alpha1.MaxHolders {
				w.local.submit(request{kind: claim, locks: "a", duration: time.Hour})
			}
			w.within(time.Minute, "all claims are granted", func() bool { return len(w.runs) == v1alpha1.MaxHolders })
			waitingJob := w.local.submit(request{kind: job, locks: "a"})
			waitingClaim := w.local.submit(request{kind: claim, locks: "a"})
			w.runFor(30 * time.Second)
			_, warnings := o.doctor()
			for source, said := range map[string]any{
				"describe":              o.describe(waitingJob).Locks,
				"doctor":                warnings,
				"the events":            o.events,
				"the claim's condition": latest(w.local, waitingClaim.asClaim()).Status.Conditions,
			} {
				if strings.Contains(fmt.Sprint(said), limit) != want {
					w.failf("with a capacity of %d, %s: %v", capacity, source, said)
				}
			}
		})
	}
}

// Whenever a Job makes no progress, describe names the cause that the simulator knows, and doctor reports it if it
// needs an intervention.
func TestDiagnosis_RandomWaits(t *testing.T) {
	t.Parallel()
	seen := sets.New[diagnosis.Cause]()
	for _, seed := range diagnosisSeeds() {
		simulate(t, seed, func(w *world) {
			g := newGenerator(w)
			g.enabled = g.enabled.Intersection(healthyFeatures.Union(blockingFeatures)).Insert("long-work", "permits", "maintenance")
			g.kinds = append(g.kinds, job, job)
			w.strictOrder = false
			observedSchedule(w, g, func(o *observer) {
				w.monitor(func() string { return o.misdiagnosis(g, seen) }, 10*time.Second, 30*time.Second)
			})
		})
	}
	t.Logf("causes: %v", sets.List(seen))
	if *seeds >= 200 && !seen.HasAll(diagnosis.CauseHeld, diagnosis.CauseRejected) {
		t.Errorf("the schedules had only the causes %v", sets.List(seen))
	}
}

// misdiagnosis describes a waiting Job whose diagnosis is wrong, or returns "". It adds the known causes to seen.
func (o *observer) misdiagnosis(g *generator, seen sets.Set[diagnosis.Cause]) string {
	for _, r := range g.requests {
		if r.kind != job || r.cluster != o.cluster || r.storedJob() == nil || !workload.IsWaiting(r.storedJob()) {
			continue
		}
		description := o.describe(r)
		if workload.IsHeldBack(r.storedJob()) { // it requests no lock
			if !strings.Contains(fmt.Sprint(description), v1alpha1.HeldBackPrefix) {
				return r.name + " is held back, but describe does not say so"
			}
			continue
		}
		locks := description.Locks
		blocks := func(l plugintest.LockExplanation) bool {
			return l.Cause != diagnosis.CauseFree && l.Cause != diagnosis.CauseGranted
		}
		if !slices.ContainsFunc(locks, blocks) {
			return r.name + " waits, but describe names no cause"
		}
		stored := diagnosis.WaitReasonOf(r.storedJob()).Cause
		for _, l := range locks {
			want := g.trueCause(r, l.Usage.Key.Name)
			seen.Insert(want)
			switch {
			case want == "" && l.Cause.NeedsIntervention():
				return fmt.Sprintf("%s only has to wait, but describe says %s: %s", r.name, l.Cause, l.Text)
			case want != "" && l.Cause != want:
				return fmt.Sprintf("%s waits because of %s, but describe says %s: %s", r.name, want, l.Cause, l.Text)
			case want.NeedsIntervention() && stored == "":
				return fmt.Sprintf("%s waits because of %s, but has no stored reason", r.name, want)
			case want.NeedsIntervention() && !o.reports(string(want)):
				return fmt.Sprintf("%s waits because of %s, which doctor does not report", r.name, want)
			}
		}
	}
	return ""
}

func (o *observer) reports(reason string) bool {
	problems, warnings := o.doctor()
	return slices.ContainsFunc(slices.Concat(problems, warnings), func(p diagnosis.Problem) bool { return p.Reason == reason })
}

// trueCause returns why a request can't have a lock, from what the simulator has done. It returns "" for a request that
// only has to wait for its turn.
func (g *generator) trueCause(r *request, name string) diagnosis.Cause {
	parent, _, _ := strings.Cut(name, ".")
	s := cmp.Or(r.cluster.lock(name), r.cluster.lock(parent)).Spec
	_, disallowed := g.guestDisallowedSince[parent]
	exceeds := func(s spec) bool {
		return r.mode != v1alpha1.Exclusive && r.permits > ptr.Deref(s.Permits(), r.permits)
	}
	switch {
	case r.guest && disallowed, exceeds(s):
		return diagnosis.CauseRejected
	case s.Hub != nil && g.now < g.partitionedUntil:
		return diagnosis.CauseHubUnavailable
	case s.Hub != nil && exceeds(cmp.Or(g.hub.lock(name), g.hub.lock(parent)).Spec):
		return diagnosis.CauseHubRejected
	case s.Hub != nil && g.hub.lock(name) != nil && g.hub.lock(name).Status.FencingToken < r.cluster.lock(name).Status.FencingToken:
		if len(g.hub.lock(name).Status.Holders) > 0 {
			return "" // the low token shows only once the hub grants the claim
		}
		return diagnosis.CauseHubRejected
	case r.cluster.isPaused(name):
		return diagnosis.CausePaused
	}
	for _, other := range g.requests {
		sameLock := other.cluster == r.cluster && other.uses(name)
		if sameLock && other.isRunning() && s.Permits() == nil && other.mode == "" && r.mode == "" {
			return diagnosis.CauseHeld
		}
	}
	return ""
}

func (c *cluster) isPaused(name string) bool {
	return slices.ContainsFunc(c.list("LockClaim", client.MatchingFields{"spec.lockName": name}), func(o client.Object) bool {
		return strings.HasPrefix(o.GetName(), protocol.PausePrefix)
	})
}

// A stored reason costs one write per waiter, however long the queue is and however often the lock is handed over.
func TestWaitReason_OneWritePerWaiter(t *testing.T) {
	t.Parallel()
	const waiting = 60
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: job, locks: "a", duration: eventTTL})
		for range waiting {
			w.local.submit(request{kind: job, locks: "a"})
		}
		patches := 0
		w.extraDelay = func(_ *connection, written client.Object) time.Duration {
			if _, isJob := written.(*batchv1.Job); isJob {
				patches++
			}
			return 0
		}
		w.runFor(25 * time.Minute)
		if patches > 0 {
			w.failf("%d patches while the events are recent", patches)
		}
		w.runFor(30 * time.Minute)
		for _, r := range w.requests[1:] {
			if diagnosis.WaitReasonOf(r.storedJob()).Cause != diagnosis.CauseWaiting {
				w.failf("%s has no reason when its event is about to expire", r.name)
			}
		}
		w.within(eventTTL, "the last waiter ends", w.requests[waiting].ended)
		if patches != 2*waiting {
			w.failf("%d patches, want one reason and one start for each of %d Jobs", patches, waiting)
		}
		for _, r := range w.requests {
			if reason := diagnosis.WaitReasonOf(r.storedJob()); reason.Cause != "" {
				w.failf("%s has run, but still has %q", r.name, reason)
			}
		}
		w.settle()
	})
}

// The Job controller acknowledges a new Job's suspension, which wakes no lock, while the reason is being written. A lock
// that does not allow the Job's namespace must not differ from a missing one in that.
func TestWaitReason_JobChangesDuringWrite(t *testing.T) {
	t.Parallel()
	for _, lock := range []string{"a", "absent"} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{}, "a")
			r := w.local.submit(request{kind: job, locks: lock, guest: true})
			w.extraDelay = func(_ *connection, written client.Object) time.Duration {
				if _, isJob := written.(*batchv1.Job); isJob {
					w.extraDelay = nil
					changed := clone(r.storedJob())
					changed.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobSuspended, Status: "True", Reason: "Changed"}}
					w.local.commit("kube", change{object: changed})
				}
				return 0
			}
			w.within(10*time.Second, "the Job for "+lock+" has a reason", func() bool {
				return diagnosis.WaitReasonOf(r.storedJob()).Cause == diagnosis.CauseMissing
			})
		})
	}
}

// Every event about a hold that has reached the maximum names the limit, whatever the kind of its holder.
func TestMaxHold_EventNamesLimit(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(20)), MaxHoldPolicy: v1alpha1.MaxHoldFail}, "a")
		o := w.local.observe()
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		w.runFor(30 * time.Second)
		reported := false
		for _, e := range o.events {
			if e.Reason != events.Revoked {
				continue
			}
			reported = true
			if !strings.Contains(e.Message, "spec.maxHoldSeconds") {
				w.failf("the event is %q", e.Message)
			}
		}
		if !reported {
			w.failf("no event reports the revocation")
		}
	})
}

// A request for a lock outside the scope times out, and that lock's holder keeps running.
func TestScope_GuestTimesOut(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
		holder := w.local.start(request{kind: kind, locks: "a", guest: true, duration: 5 * time.Minute})
		w.runFor(5 * time.Second)
		w.local.setScope(guestNamespace)
		for _, lock := range []string{"a", "absent"} {
			waiter := w.local.submit(request{kind: kind, locks: lock, guest: true, timeout: 20})
			w.within(30*time.Second, "the request for "+lock+" times out", func() bool { return waiter.outcome == v1alpha1.ReasonWaitTimeout })
		}
		w.within(0, "the holder is running", holder.isRunning)
		w.local.setScope(guestNamespace, lockNamespace)
	})
}

type fixedScope []string

func (s fixedScope) Contains(namespace string) bool { return slices.Contains(s, namespace) }
func (fixedScope) IsEntering(string) bool           { return false }

func (c *cluster) setScope(namespaces ...string) {
	c.reconfigure(func(options *reconciler.Options) { options.Scope = fixedScope(namespaces) })
}
