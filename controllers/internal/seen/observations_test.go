package seen

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// This is true however the hold ends, even if somebody else ends it or the lock is deleted.
func TestWhatWasSeenOfADeletedJobIsForgottenWithItsHold(t *testing.T) {
	job := types.UID("job")
	held := &v1alpha1.DistLock{}
	held.UID = "lock"
	held.Status.Holders = []v1alpha1.Hold{{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{Kind: "Job", UID: job}}}
	free := held.DeepCopy()
	free.Status.Holders = nil
	for name, end := range map[string]func(*Observations){
		"its hold is taken away": func(o *Observations) { o.ObserveLock(free) },
		"its lock is deleted":    func(o *Observations) { o.ForgetLock(held.UID) },
	} {
		t.Run(name, func(t *testing.T) {
			o := New(clock.RealClock{})
			o.ObserveLock(held)
			o.ObserveJob(job, objects.JobFacts{HasAllPods: true})
			o.JobDeleted(job, objects.JobFacts{}, false)
			if !o.Job(job).HasAllPods {
				t.Error("it was forgotten before its hold ended")
			}
			end(o)
			if len(o.deletedSince) > 0 || len(o.jobs) > 0 {
				t.Errorf("%d and %d are remembered", len(o.deletedSince), len(o.jobs))
			}
		})
	}
}

// A standby counts, too, so that the time after a deletion does not begin again with each
// leader.
func TestHowLongAJobIsGoneCountsFromWhenTheWatchShowsIt(t *testing.T) {
	held := &v1alpha1.DistLock{}
	held.Status.Holders = []v1alpha1.Hold{{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{Kind: "Job", UID: "job"}}}
	for name, show := range map[string]func(*Observations){
		"being deleted": func(o *Observations) { o.ObserveJob("job", objects.JobFacts{Deleted: true}) },
		"gone":          func(o *Observations) { o.JobDeleted("job", objects.JobFacts{}, false) },
	} {
		t.Run(name, func(t *testing.T) {
			c := clocktesting.NewFakePassiveClock(time.Now())
			o := New(c)
			o.ObserveLock(held)
			show(o)
			c.SetTime(c.Now().Add(time.Minute))
			if d := o.DeletedFor("job"); d != time.Minute {
				t.Errorf("it is gone for %v, want a minute", d)
			}
			o.NoteExists("job")
			if d := o.DeletedFor("job"); d != 0 {
				t.Errorf("it was there, and is gone for %v", d)
			}
		})
	}
}

// The lock may be granted to the Job as long as it is in the stored queue.
func TestAJobThatWaitedWhenItWasDeletedIsRememberedForAWhile(t *testing.T) {
	c := clocktesting.NewFakePassiveClock(time.Now())
	o := New(c)
	o.JobDeleted("finished", objects.JobFacts{JobVerdict: protocol.JobVerdict{Stopped: true, Finished: true}}, false)
	o.JobDeleted("waiting", objects.JobFacts{JobVerdict: protocol.JobVerdict{Stopped: true}}, false)
	if o.Job("finished").HadNoPodUnderWay || !o.Job("waiting").HadNoPodUnderWay {
		t.Errorf("remembered: %v", o.jobs)
	}
	c.SetTime(c.Now().Add(GraceForLatePods))
	o.JobDeleted("next", objects.JobFacts{JobVerdict: protocol.JobVerdict{Stopped: true}}, false)
	if len(o.deletedSince) != 1 || len(o.jobs) != 1 || len(o.deletedLately) != 1 {
		t.Errorf("after a while %v are remembered, want the next alone", o.deletedLately)
	}
}
