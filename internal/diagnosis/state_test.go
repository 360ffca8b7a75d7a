package diagnosis

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The longest wait includes the time in the client, whether or not the claim is in the stored queue.
func TestSummary_WaitInClient(t *testing.T) {
	now := time.Now()
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Name: "late", UID: "late", CreationTimestamp: metav1.NewTime(now)}}
	claim.Spec.LockName = "db"
	lockclaim.AnnotateWaited(claim, time.Hour)
	for _, stored := range [][]v1alpha1.Waiter{nil, {protocol.ClaimWaiter(v1alpha1.DistLockSpec{}, claim)}} {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Status: v1alpha1.DistLockStatus{Queue: stored}}
		s := (&Snapshot{Locks: []*v1alpha1.DistLock{l}, Claims: []*v1alpha1.LockClaim{claim}}).Usages().Of(l).Summary(now)
		if got := now.Sub(s.WaitingSince); got != time.Hour {
			t.Errorf("with the stored queue %v, the longest wait is %s", stored, got)
		}
	}
}

// A granted Job that stays suspended can have a rejected update, so the controller is not blamed.
func TestSummary_GrantedJobStillSuspended(t *testing.T) {
	now := time.Now()
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name: "old", UID: "old", Labels: map[string]string{v1alpha1.GatedLabel: "true"}, Annotations: map[string]string{v1alpha1.LockAnnotation: "db"},
	}, Spec: batchv1.JobSpec{Suspend: new(true)}}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "db"}}
	l.Status.Holders = []v1alpha1.Hold{{Owner: protocol.JobOwner("old", "old"), Ref: protocol.JobRef("old", "old"), AcquireTime: metav1.NewMicroTime(now.Add(-time.Hour))}}
	s := (&Snapshot{Locks: []*v1alpha1.DistLock{l}, Jobs: []*batchv1.Job{job}, HasJobsOf: Namespaces{""}, HasPodsOf: Namespaces{""}}).Usages().Of(l).Summary(now)
	if s.State != Stuck || len(s.Problems) != 1 || s.Problems[0].Reason != HolderStuck {
		t.Errorf("got %s with %v", s.State, s.Problems)
	}
}

// A holder that may still be working makes a lock stuck only after minutes, and only if it has waiters.
func TestSummary_SlowHolderWarnsBeforeStuck(t *testing.T) {
	now := time.Now()
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for name, c := range map[string]struct {
		status   corev1.PodStatus
		want     string
		warnings int // in the first minutes
	}{
		"init container": {corev1.PodStatus{Phase: corev1.PodPending, InitContainerStatuses: []corev1.ContainerStatus{{Name: "wait", State: running}}}, "init container wait is running", 0},
		"sidecar": {corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "work", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: metav1.NewTime(now)}}}, {Name: "proxy", State: running},
		}}, "container proxy keeps the lock", 1},
	} {
		h := Holder{Hold: v1alpha1.Hold{Ref: protocol.JobRef("a", "a")}, Job: &batchv1.Job{}, Pods: []corev1.Pod{{Status: c.status}}}
		h.Pods[0].CreationTimestamp = metav1.NewTime(now)
		soon, late := h.Blocker(now.Add(time.Minute)), h.Blocker(now.Add(time.Hour))
		alone, contended := &Usage{Lock: &v1alpha1.DistLock{}}, &Usage{Lock: &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Waiting: 1}}}
		got := []int{len(alone.Stuck(late)), len(contended.Stuck(soon)), len(contended.MayBeStuck(soon)), len(contended.Stuck(late))}
		if !slices.Equal(got, []int{0, 0, c.warnings, 1}) || !strings.Contains(soon.Detail, c.want) {
			t.Errorf("%s: got %v problems for %q", name, got, soon.Detail)
		}
	}
}

func TestSummary_FinalizersMakeLockStuck(t *testing.T) {
	deleted := metav1.ObjectMeta{Name: "db", UID: "x", DeletionTimestamp: new(metav1.Now()), Finalizers: []string{"example.com/audit"}}
	held := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "db"}}
	held.Status.Holders = []v1alpha1.Hold{{Owner: protocol.ClaimOwner("x"), Ref: protocol.ClaimRef("db", "x")}}
	for name, s := range map[string]*Snapshot{
		"lock":  {Locks: []*v1alpha1.DistLock{{ObjectMeta: deleted}}},
		"claim": {Locks: []*v1alpha1.DistLock{held}, Claims: []*v1alpha1.LockClaim{{ObjectMeta: deleted, Spec: v1alpha1.LockClaimSpec{LockName: "db"}}}},
	} {
		if got := s.Usages().Of(s.Locks[0]).Summary(time.Now().Add(time.Minute)); got.State != Stuck || !strings.Contains(got.Problems[0].Message, "example.com/audit") {
			t.Errorf("%s: got %s with %v", name, got.State, got.Problems)
		}
	}
}

// A Job that retries gets no warning, and does not make the lock stuck.
func TestSummary_RetryingHolderIsNoProblem(t *testing.T) {
	failing := &batchv1.Job{Status: batchv1.JobStatus{StartTime: new(metav1.Now()), Failed: 2}}
	b := Holder{Hold: v1alpha1.Hold{Ref: protocol.JobRef("a", "a")}, Job: failing, Held: time.Hour}.Blocker(time.Now())
	alone := &Usage{Lock: &v1alpha1.DistLock{}}
	contended := &Usage{Lock: &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Waiting: 1}}}
	got := []int{len(alone.MayBeStuck(b)), len(contended.MayBeStuck(b)), len(contended.Stuck(b))}
	if !slices.Equal(got, []int{0, 0, 0}) {
		t.Errorf("got %v problems for %q", got, b.Detail)
	}
}

// A request that the lock cannot grant still waits, so it is counted. Waiters that were not read are counted too.
func TestSummary_CountsWaitersWithoutPosition(t *testing.T) {
	greedy := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name: "greedy", UID: "greedy", Labels: map[string]string{v1alpha1.GatedLabel: "true"},
		Annotations: map[string]string{v1alpha1.LockAnnotation: "db", v1alpha1.PermitsAnnotation: "5"},
	}, Spec: batchv1.JobSpec{Suspend: new(true)}}
	for stored, want := range map[int32]int{0: 1, 40: 40} {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}}
		l.Status.Waiting = stored
		s := (&Snapshot{Locks: []*v1alpha1.DistLock{l}, Jobs: []*batchv1.Job{greedy}}).Usages().Of(l).Summary(time.Now())
		if s.Waiting != want {
			t.Errorf("with status.waiting %d: got %d waiters, want %d", stored, s.Waiting, want)
		}
	}
}
