package simulation

import (
	"slices"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	batchPermits = 50
	// batchLull is how long a lock with batchPermits holders collects handovers, and batchStep adds the time for a reconcile.
	batchLull = 500 * time.Millisecond
	batchStep = batchLull + 300*time.Millisecond
)

// duringBatch runs a script while the semaphore a is changing hands about ten times a second. The script gets a holder
// that outlasts the batch.
func duringBatch(t *testing.T, script func(w *world, longHolder *request)) {
	t.Helper()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(batchPermits))}, "a")
		longHolder := w.local.start(request{kind: job, jobShape: withRetry, locks: "a", duration: 30 * time.Second})
		for range 2 * batchPermits {
			w.local.submit(request{kind: job, locks: "a", duration: time.Second + w.randomDuration(6*time.Second)})
		}
		w.runFor(3 * time.Second)
		script(w, longHolder)
		w.settle()
	})
}

// Both replicas together write a large semaphore about once per lull.
func TestLargeSemaphore_CollectsHandovers(t *testing.T) {
	t.Parallel()
	duringBatch(t, func(w *world, _ *request) {
		const lulls = 6
		writes := 0
		w.extraDelay = func(_ *connection, written client.Object) time.Duration {
			if _, isLock := written.(*v1alpha1.DistLock); isLock {
				writes++
			}
			return 0
		}
		w.runFor(lulls * batchLull)
		if writes < lulls/2 || writes > lulls+2 {
			w.failf("%d writes in %d lulls", writes, lulls)
		}
	})
}

// Without an election, the follower grants a large semaphore after every second lull.
func TestLargeSemaphore_LeaderCrashes(t *testing.T) {
	t.Parallel()
	duringBatch(t, func(w *world, _ *request) {
		w.crash(w.local.replicas[0].process)
		for range 3 {
			token := w.local.lock("a").Status.FencingToken
			w.within(batchLull+batchStep+w.followerDelay, "the follower grants", func() bool { return w.local.lock("a").Status.FencingToken > token })
		}
		w.local.startControllers()
	})
}

// A pause, a revocation and a skip each take effect within one lull.
func TestLargeSemaphore_Interventions(t *testing.T) {
	t.Parallel()
	duringBatch(t, func(w *world, longHolder *request) {
		skipped := w.local.submit(request{kind: job, locks: "a", skip: true})
		w.within(batchStep, "the Job is skipped", func() bool { return workload.StateOf(skipped.storedJob()).Decided })

		owner := protocol.JobOwner(longHolder.name, longHolder.object.GetUID())
		w.local.editStatus("a", func(s protocol.State) protocol.State { return must(s.Revoke(owner, time.Now())) })
		w.within(batchStep, "the revoked Job is suspended", func() bool { return workload.IsWaiting(longHolder.storedJob()) })

		pause := w.local.pauseLock("a", time.Minute)
		w.within(batchStep, "the pause heads the queue", func() bool { return w.local.lock("a").Status.Queue[0].Ref.UID == pause.UID })
	})
}

// A claim or an application with priority is granted the next permit, and keeps it among the Jobs.
func TestLargeSemaphore_OtherKindsJoin(t *testing.T) {
	t.Parallel()
	for _, kind := range []requestKind{claim, program} {
		duringBatch(t, func(w *world, _ *request) {
			joined := w.local.submit(request{kind: kind, locks: "a", ahead: 3600, leaseSeconds: 5, duration: 2 * time.Second})
			w.within(batchStep, "it holds a permit", func() bool {
				return slices.ContainsFunc(w.local.lock("a").Status.Holders, func(h v1alpha1.Hold) bool { return !protocol.IsJob(h.Ref) })
			})
			w.within(10*time.Second, "it succeeds", func() bool { return joined.outcome == succeeded })
		})
	}
}

// A hub lock stores one grant per write, so it must not wait between them.
func TestLargeSemaphore_HubLockDoesNotWait(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withHubLock(spec{Capacity: new(int32(batchPermits))})
		for range batchPermits {
			w.local.submit(request{kind: job, locks: "a", duration: time.Hour})
		}
		w.within(14*batchLull, "all Jobs hold the lock", func() bool { return len(w.local.lock("a").Status.Holders) == batchPermits })
	})
}
