package simulation

import (
	"context"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// haveReason returns a condition that holds once each of the Jobs has a stored reason with this cause.
func haveReason(cause diagnosis.Cause, jobs []*request) func() bool {
	return func() bool {
		return !slices.ContainsFunc(jobs, func(r *request) bool { return diagnosis.WaitReasonOf(r.storedJob()).Cause != cause })
	}
}

// Short pauses cost no write to a Job that has a stored reason, not even beside a long pause. The long pause becomes the reason
// before its event expires, and only until it ends.
func TestWaitReason_OnlyLastingPause(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.setLimits(protocol.Limits{StoredQueue: 2})
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 3 * time.Hour})
		var jobs []*request
		for range 15 {
			jobs = append(jobs, w.local.submit(request{kind: job, locks: "a"}))
		}
		pauseBriefly := func() {
			before := jobs[0].storedJob().ResourceVersion
			for range 2 {
				pause := w.local.pauseLock("a", 0)
				w.runFor(time.Minute)
				must(w.local.delete("admin", pause))
				w.runFor(time.Minute)
			}
			if jobs[0].storedJob().ResourceVersion != before {
				w.failf("a short pause has rewritten a waiting Job")
			}
		}
		w.within(46*time.Minute, "each Job has a reason", haveReason(diagnosis.CauseWaiting, jobs))
		pauseBriefly()
		long := w.local.pauseLock("a", 0)
		w.runFor(29 * time.Minute)
		w.within(0, "the pause is no reason yet", haveReason(diagnosis.CauseWaiting, jobs))
		w.within(17*time.Minute, "the pause is the reason", haveReason(diagnosis.CausePaused, jobs))
		pauseBriefly()
		must(w.local.delete("admin", long))
		w.within(time.Minute, "the pause is no longer the reason", haveReason(diagnosis.CauseWaiting, jobs))
	})
}

// jobReadCounter counts the reads of Jobs.
type jobReadCounter struct {
	client.Client
	reads *int
}

func (c jobReadCounter) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if _, isJob := o.(*batchv1.Job); isJob {
		*c.reads++
	}
	return c.Client.Get(ctx, key, o, opts...)
}

// A sweep reads each waiter only a few times, however many writes are due.
func TestWaitReason_LinearSweep(t *testing.T) {
	t.Parallel()
	const waiting, maxReadsPerJob = 200, 5
	simulate(t, 0, func(w *world) {
		w.setLimits(protocol.Limits{StoredQueue: 2})
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		var jobs []*request
		for range waiting {
			jobs = append(jobs, w.local.submit(request{kind: job, locks: "a"}))
		}
		w.runFor(29 * time.Minute)
		reads, leader := 0, w.local.replicas[0].options.Cluster
		leader.Client = jobReadCounter{Client: leader.Client, reads: &reads}
		w.runFor(18 * time.Minute)
		w.within(0, "each Job has a reason", haveReason(diagnosis.CauseWaiting, jobs))
		t.Logf("%d reads of %d Jobs", reads, waiting)
		if reads < waiting || reads > maxReadsPerJob*waiting {
			w.failf("want between 1 and %d reads of each Job", maxReadsPerJob)
		}
	})
}
