package reconciler

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The verdict on a finished holder applies to the next attempt, unless its hold or the lock's spec has changed. The test
// adds a pod, which only another list can show.
func TestReadOnce_HoldHasChanged(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*v1alpha1.DistLock)
		wantEnded bool
	}{
		"granted to others": {change: func(l *v1alpha1.DistLock) { l.Status.FencingToken = 20 }, wantEnded: true},
		"granted again":     {change: func(l *v1alpha1.DistLock) { l.Status.Holders[0].FencingToken++ }},
		"revoked":           {change: func(l *v1alpha1.DistLock) { l.Status.Holders[0].RevokeTime = new(metav1.NowMicro()) }},
		"edited":            {change: func(l *v1alpha1.DistLock) { l.Generation++ }},
		"recreated":         {change: func(l *v1alpha1.DistLock) { l.UID = "other" }},
	} {
		t.Run(name, func(t *testing.T) {
			a := newJobCluster()
			a.arrive("work", time.Minute)
			hold := a.grant("work")
			a.resume(a.jobs["work"])
			a.jobs["work"].Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
			found := &findings{}
			hasEnded := func() bool {
				s, err := a.reconciler.read(t.Context(), a.key, fromServer, found)
				fixture.Must(t, err)
				return s.Observed.Holds[hold.Owner].Ended
			}
			if !hasEnded() {
				t.Fatal("the finished Job has not ended")
			}
			a.pods = make([]corev1.Pod, 1)
			a.lock.ResourceVersion = "101"
			c.change(a.lock)
			if ended := hasEnded(); ended != c.wantEnded {
				t.Errorf("in the second attempt, the hold has ended: %t; want %t", ended, c.wantEnded)
			}
		})
	}
}

// A stuck holder is judged again if an input of its verdict has changed between two attempts.
func TestReadOnce_StartHasChanged(t *testing.T) {
	const limit = 10 * time.Minute
	for name, c := range map[string]struct {
		startTimeout  int32
		first, second startingJob
	}{
		"a waiter has arrived": {startTimeout: 60, second: startingJob{blocksWaiter: true}},
		"the hub has revoked it": {
			startTimeout: 3600, first: startingJob{blocksWaiter: true}, second: startingJob{blocksWaiter: true, revokedAtHub: true},
		},
		"it has reached its limit": {
			startTimeout: 3600,
			first:        startingJob{blocksWaiter: true, facts: protocol.HoldFacts{Held: limit - time.Millisecond}},
			second:       startingJob{blocksWaiter: true, facts: protocol.HoldFacts{Held: limit}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newStartingCluster(t)
			makeScheduledRun(a.job)
			a.lock.Spec.StartTimeoutSeconds = new(c.startTimeout)
			a.lock.Spec.MaxHoldSeconds = new(int32(limit.Seconds()))
			a.yieldsAfter(0)
			a.advance(limit)
			lock := lockSnapshot{Key: a.key, Lock: a.lock, State: protocol.State{Spec: a.lock.Spec, Status: a.lock.Status}}
			in := a.reconciler.newReader(a.key)
			yields := func(s startingJob) bool {
				s.hold = a.hold
				s.job = a.job
				verdict, err := a.reconciler.starts.judgeHolder(t.Context(), in, lock, s)
				fixture.Must(t, err)
				return verdict.Yield() != protocol.NoYield
			}
			if yields(c.first) {
				t.Fatal("the holder yields in the first attempt")
			}
			if !yields(c.second) {
				t.Error("the holder does not yield in the second attempt")
			}
		})
	}
}

// The pods of a suspended holder have ended. That no longer frees the lock if the Job is resumed before the next attempt.
func TestReadOnce_HolderWasResumed(t *testing.T) {
	a := newJobCluster()
	a.arrive("work", time.Minute)
	hold := a.grant("work")
	in := a.reconciler.newReader(a.key)
	haveEnded := func() bool {
		pods, err := checkPods(t.Context(), in, a.reconciler.replica.Index, hold.Ref, workload.StateOf(a.jobs["work"]), &hold)
		fixture.Must(t, err)
		return pods.Ended
	}
	if !haveEnded() {
		t.Fatal("the pods of the suspended Job have not ended")
	}
	a.update(t.Context(), "work", a.resume)
	if haveEnded() {
		t.Error("the pods of the resumed Job count as ended")
	}
}

// A Job without a hold has stopped. If someone resumes it before the next attempt, it counts as running without its lock again.
func TestReadOnce_JobWithoutHoldWasResumed(t *testing.T) {
	a := newJobCluster()
	a.arrive("work", time.Minute)
	a.reconciler.replica.Index.UpdateJob(a.key, protocol.JobRef("work", "work"), protocol.JobRecord.ObservePod)
	found := &findings{}
	isRunning := func() bool {
		s, err := a.reconciler.read(t.Context(), a.key, fromServer, found)
		fixture.Must(t, err)
		return s.Observed.Requests[0].Running
	}
	if isRunning() {
		t.Fatal("the suspended Job counts as running")
	}
	a.update(t.Context(), "work", a.resume)
	if !isRunning() {
		t.Error("the resumed Job does not count as running")
	}
}

// A later attempt keeps the deadline that a read has asked for, even if that has passed.
func TestReadOnce_KeepsDeadline(t *testing.T) {
	a := newJobCluster()
	var shared answers[string, bool]
	attempt := func() time.Duration {
		in := a.reconciler.newReader(a.key)
		_, err := shared.readOnce(in, "question", func() (bool, error) {
			in.recheckAfter(5 * time.Second)
			return true, nil
		})
		fixture.Must(t, err)
		return in.recheck
	}
	for i, want := range []time.Duration{5 * time.Second, 2 * time.Second, time.Millisecond} {
		if got := attempt(); got != want {
			t.Errorf("attempt %d asks for a reconcile after %s, want %s", i, got, want)
		}
		a.advance(3 * time.Second)
	}
}

// A read that has failed is repeated.
func TestReadOnce_FailureIsNoFinding(t *testing.T) {
	a := newJobCluster()
	var shared answers[string, bool]
	for _, want := range []error{ErrStale, nil} {
		answer, err := shared.readOnce(a.reconciler.newReader(a.key), "question", func() (bool, error) { return want == nil, want })
		if !errors.Is(err, want) || answer != (want == nil) {
			t.Errorf("got %t with error %v; want error %v", answer, err, want)
		}
	}
}
