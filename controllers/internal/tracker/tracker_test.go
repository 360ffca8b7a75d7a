package tracker

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// An ended hold is forgotten however it ends, including by forced removal and by the lock's deletion.
func TestTracker_ForgetsJobWhenHoldEnds(t *testing.T) {
	job := types.UID("job")
	held := &v1alpha1.DistLock{}
	held.UID = "lock"
	held.Status.Holders = []v1alpha1.Hold{{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{Kind: "Job", UID: job}}}
	free := held.DeepCopy()
	free.Status.Holders = nil
	for name, end := range map[string]func(*Tracker){
		"its hold is removed": func(o *Tracker) { o.ObserveLock(free) },
		"its lock is deleted": func(o *Tracker) { o.ForgetLock(held.UID) },
	} {
		t.Run(name, func(t *testing.T) {
			o := New(clock.RealClock{})
			o.ObserveLock(held)
			o.ObserveJob(job, protocol.JobState{HasAllPods: true})
			o.JobDeleted(job, protocol.JobState{}, false)
			if !o.Job(job).HasAllPods {
				t.Error("it was forgotten before its hold ended")
			}
			end(o)
			if len(o.endings) > 0 || len(o.jobs) > 0 {
				t.Errorf("%d and %d are remembered", len(o.endings), len(o.jobs))
			}
		})
	}
}

// A follower also times a deletion, so that the grace period does not restart with each new leader.
func TestTracker_DeletionCountsFromWatchEvent(t *testing.T) {
	held := &v1alpha1.DistLock{}
	held.Status.Holders = []v1alpha1.Hold{{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{Kind: "Job", UID: "job"}}}
	for name, show := range map[string]func(*Tracker){
		"being deleted": func(o *Tracker) { o.ObserveJob("job", protocol.JobState{Deleted: true}) },
		"gone":          func(o *Tracker) { o.JobDeleted("job", protocol.JobState{}, false) },
	} {
		t.Run(name, func(t *testing.T) {
			c := clocktesting.NewFakePassiveClock(time.Now())
			o := New(c)
			o.ObserveLock(held)
			show(o)
			c.SetTime(c.Now().Add(time.Minute))
			if d := o.SinceEnded("billing", "job"); d != time.Minute {
				t.Errorf("it is gone for %v, want a minute", d)
			}
			o.MarkExists("job")
			if d := o.SinceEnded("billing", "job"); d != 0 {
				t.Errorf("the Job exists, but counts as deleted for %v", d)
			}
		})
	}
}

// A deleted Job is remembered, because it can still be granted the lock while it is in the stored queue.
func TestTracker_DeletedWaiterIsRemembered(t *testing.T) {
	c := clocktesting.NewFakePassiveClock(time.Now())
	o := New(c)
	o.JobDeleted("finished", protocol.JobState{Stopped: true, Finished: true}, false)
	o.JobDeleted("waiting", protocol.JobState{Stopped: true}, false)
	if o.Job("finished").Pods == protocol.NoMorePods || o.Job("waiting").Pods != protocol.NoMorePods {
		t.Errorf("remembered: %v", o.jobs)
	}
	c.SetTime(c.Now().Add(PodCreationGrace))
	o.JobDeleted("next", protocol.JobState{Stopped: true}, false)
	if len(o.endings) != 1 || len(o.jobs) != 1 || len(o.recentlyDeleted) != 1 {
		t.Errorf("%v Jobs are still remembered, want only the next one", o.recentlyDeleted)
	}
}

// A hand-written hold with a real UID and a wrong name makes the Job appear deleted. That must not affect other
// namespaces.
func TestTracker_ForgedHoldInAnotherNamespace(t *testing.T) {
	c := clocktesting.NewFakePassiveClock(time.Now())
	o := New(c)
	hold := v1alpha1.Hold{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{Kind: "Job", UID: "job"}}
	honest, forged := &v1alpha1.DistLock{}, &v1alpha1.DistLock{}
	honest.UID, honest.Status.Holders, forged.UID, forged.Status.Holders = "honest", []v1alpha1.Hold{hold}, "forged", []v1alpha1.Hold{hold}
	o.ObserveLock(honest)
	o.ObserveLock(forged)
	o.MarkEnded("careless", "job")
	o.MarkAllPodsCreated("careless", "job")
	c.SetTime(c.Now().Add(time.Hour))
	o.JobDeleted("job", protocol.JobState{}, false)
	c.SetTime(c.Now().Add(time.Second))
	o.ForgetLock(forged.UID)
	if gone, all := o.SinceEnded("billing", "job"), o.SawAllPods("billing", hold); gone != time.Second || all {
		t.Errorf("deleted for %v, want a second; all pods seen: %t", gone, all)
	}
}
