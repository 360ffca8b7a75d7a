package protocol

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

func TestEndOfStartup_Table(t *testing.T) {
	waiting := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.UntilReadyAnnotation: "web-0/uid/12345678"}}}
	granted := waiting.DeepCopy()
	granted.Status.FencingToken = 7
	interrupted := granted.DeepCopy()
	interrupted.Annotations[v1alpha1.UnconfirmedAnnotation] = "true"
	for name, c := range map[string]struct {
		claim *v1alpha1.LockClaim
		pod   StartupPod
		want  StartupEnd
		left  time.Duration
	}{
		"not observed":                   {granted, StartupPod{}, "", 0},
		"ready":                          {granted, StartupPod{Ready: true}, PodReady, 0},
		"failed":                         {granted, StartupPod{Stopped: true}, PodTerminated, 0},
		"deleted while waiting":          {waiting, StartupPod{Deleted: true}, PodDeleted, 0},
		"deleted before it saw a grant":  {interrupted, StartupPod{Deleted: true}, PodDeleted, 0},
		"interrupted but not deleted":    {interrupted, StartupPod{}, "", 0},
		"terminating":                    {granted, StartupPod{Deleted: true}, "", 0},
		"deleted and stopped":            {granted, StartupPod{Deleted: true, Gone: true, Stopped: true}, PodDeleted, 0},
		"gone before it was observed":    {granted, StartupPod{Deleted: true, Gone: true}, "", 35 * time.Second},
		"gone within its grace period":   {granted, StartupPod{Deleted: true, Gone: true, GoneFor: time.Minute, GracePeriod: time.Minute}, "", 5 * time.Second},
		"gone for more than that period": {granted, StartupPod{Deleted: true, Gone: true, GoneFor: 35 * time.Second}, PodDeleted, 0},
	} {
		if got, left := EndOfStartup(c.claim, c.pod); got != c.want || left != c.left {
			t.Errorf("%s: %q in %s, want %q in %s", name, got, left, c.want, c.left)
		}
	}
}

// The annotation can't name a namespace, and needs a run that an unrelated termination message does not contain.
func TestStartupOf_Values(t *testing.T) {
	for value, want := range map[string]bool{"web-0/uid/12345678": true, "other/web-0/uid/12345678": false, "web-0/uid/": false, "true": false, "": false} {
		c := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.UntilReadyAnnotation: value}}}
		if startup, valid := lockclaim.StartupOf(c); valid != want || valid && startup.String() != value {
			t.Errorf("%q: %+v, %t", value, startup, valid)
		}
	}
}

// A failed revision is passed over, unless it may have collected a lock that the other revision needs.
func TestPlanStartupYields_MultiLockKeepsOrder(t *testing.T) {
	bad, good := Revision{Hash: "bad"}, Revision{Hash: "good"}
	queue := []v1alpha1.Waiter{{Owner: "without a claim"}, {Ref: ClaimRef("bad", "1")}}
	for _, multiLock := range []bool{false, true} {
		waiters := []RevisionClaim{{UID: "1", Revision: bad, MultiLock: multiLock}, {UID: "2", Revision: good}}
		yields := PlanStartupYields(FailedRevisions{bad.Workload: bad}, nil, waiters)
		if yields.PassesOverAny(queue) == multiLock {
			t.Errorf("multiLock is %t: passed over %v", multiLock, yields.PassedOver)
		}
	}
}

// A pod that has become Ready has started, whatever errors it has had. The other pods of its revision keep their turn.
func TestHasFailedToStart_ReadyPod(t *testing.T) {
	if failed, _ := HasFailedToStart(StartupPod{Ready: true, CrashLooping: true}); failed {
		t.Error("its start has failed")
	}
}

// A failed revision is forgotten with its last pod. Otherwise its pods would be passed over in a later rollback.
func TestPlanStartupYields_ForgetsRevisionWithoutPods(t *testing.T) {
	bad, good := Revision{Hash: "bad"}, Revision{Hash: "good"}
	for waiting, want := range map[Revision]bool{bad: false, good: true} {
		yields := PlanStartupYields(FailedRevisions{bad.Workload: bad}, nil, []RevisionClaim{{UID: "1", Revision: waiting}})
		if got := slices.Contains(yields.Obsolete, bad); got != want {
			t.Errorf("a pod of the %s revision is waiting: forgotten is %t", waiting.Hash, got)
		}
	}
}

// A client can hand its lock over at any time. The pods of a failed revision must have left the stored queue by then, or
// one would get the lock ahead of the rollout that fixes them.
func TestStaysFull_LeasedHolder(t *testing.T) {
	for lease, want := range map[*int32]bool{nil: true, new(int32(15)): false} {
		s := State{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Mode: v1alpha1.Exclusive, LeaseDurationSeconds: lease}}}}
		if got := s.StaysFull(nil); got != want {
			t.Errorf("leased is %t: got %t", lease != nil, got)
		}
	}
}
