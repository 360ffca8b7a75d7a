package simulation

import (
	"slices"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// expectRequests fails unless the controllers send at most so many reads and writes within the next minute. Events and
// histories are not simulated.
func (w *world) expectRequests(what string, maxReads, maxWrites int) {
	reads, writes := 0, 0
	w.extraDelay = func(c *connection, written client.Object) time.Duration {
		switch {
		case !slices.ContainsFunc(w.local.replicas, func(r *replica) bool { return r.process == c.process }):
		case written == nil:
			reads++
		default:
			writes++
		}
		return 0
	}
	w.runFor(time.Minute)
	w.extraDelay = nil
	if reads > maxReads || writes > maxWrites {
		w.failf("%s: %d reads and %d writes, want at most %d and %d", what, reads, writes, maxReads, maxWrites)
	}
}

// Starting a Job and handing its lock over cost two writes each, however many Jobs are waiting. In between, the
// controllers send nothing.
func TestRequestCount_Jobs(t *testing.T) {
	t.Parallel()
	for _, waiting := range []int{1, 100} {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			long := request{kind: job, locks: "a", duration: 200 * time.Second}
			w.local.submit(long)
			w.expectRequests("start", 0, 2)
			next := w.local.submit(long)
			for range waiting - 1 {
				w.local.submit(request{kind: job, locks: "a"})
			}
			w.runFor(time.Minute)
			w.expectRequests("idle", 0, 0)
			w.expectRequests("handover", 1, 2)
			w.within(0, "the next Job has started", next.started)
		})
	}
}

// Clients hand a lock over themselves, so the controllers only refill the stored queue.
func TestRequestCount_ClientsDrainQueue(t *testing.T) {
	t.Parallel()
	const waiting = 100
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: program, locks: "a", duration: 20 * time.Second, leaseSeconds: 15})
		var last *request
		for range waiting {
			last = w.local.submit(request{kind: program, locks: "a", duration: 50 * time.Millisecond, leaseSeconds: 15})
		}
		w.runFor(10 * time.Second)
		w.expectRequests("drain", waiting/10, waiting/10)
		w.within(0, "the last client has run", last.started)
	})
}

// A healthy scheduled run costs one read more than another Job, also if its CronJob was edited earlier.
func TestRequestCount_ScheduledRun(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.editCronJob(w.local.createCronJob("cron", "a"), changeImage)
		w.local.submit(request{kind: job, locks: "a", cronJob: cron, failsIfOutdated: true, duration: 200 * time.Second})
		w.expectRequests("start", 1, 2)
		w.expectRequests("idle", 0, 0)
	})
}

// Before its first grant, a new key costs a read that finds it missing and two reads of its parent. The second checks the token.
func TestRequestCount_NewKey(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.submit(request{kind: kind, locks: "a.1", duration: 200 * time.Second})
		w.expectRequests("start", 3, 3)
	})
}

// The keys of a multi-lock request share one read of their parent. The reconcile of each key can attempt the grant.
func TestRequestCount_KeysOfOneParent(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a.1,a.2", "a.1,a.2,a.3,a.4,a.5,a.6,a.7,a.8"} {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{PerKey: true}, "a")
			w.local.complete(request{kind: claim, locks: locks})
			reads := map[string]int{}
			w.intercept = func(_ *connection, op operation) error {
				if op.kind == "DistLock" && op.written == nil {
					reads[op.name]++
				}
				return nil
			}
			w.local.start(request{kind: claim, locks: locks, duration: time.Minute})
			w.runFor(10 * time.Second)
			if attempts := reads["a.1"]; attempts == 0 || reads["a"] != attempts || attempts > 2*len(protocol.LockNames(locks)) {
				w.failf("got the reads %v, want as many of the parent as of one key, and at most two for each key", reads)
			}
		})
	}
}
