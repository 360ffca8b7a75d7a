package reconciler

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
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
