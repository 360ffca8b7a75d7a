package integration_test

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A request for permits of a lock without a capacity gets an Exclusive hold and is notified.
func TestSemaphore_PermitsWithoutCapacity(t *testing.T) {
	ns := newServedLock(t, "ledger")
	jobOn(t, ns, "job", "ledger", func(j *batchv1.Job) { j.Annotations[v1alpha1.PermitsAnnotation] = "2" })
	held := untilLock(t, ns, "ledger", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	if h := held.Status.Holders[0]; h.Mode != v1alpha1.Exclusive {
		t.Errorf("the Job holds %+v", h)
	}
	fixture.AwaitEvent(t, admin, ns, "", "distlock.dev/permits: 2 has no effect without spec.capacity")
	lockIn(t, ns, "disks", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
	jobOn(t, ns, "sharing", "disks", func(j *batchv1.Job) { j.Annotations[v1alpha1.PermitsAnnotation] = "2" })
	fixture.AwaitEvent(t, admin, ns, "", ", shared")
	lockIn(t, ns, "reports", v1alpha1.DistLockSpec{})
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "claim"},
		Spec:       v1alpha1.LockClaimSpec{LockName: "reports", Permits: new(int32(2))},
	}
	fixture.Must(t, admin.Create(t.Context(), claim))
	if said := untilClaim(t, claim, v1alpha1.ReasonGranted).Status.Conditions[0].Message; !strings.Contains(said, "exclusively: spec.permits: 2 has no effect") {
		t.Errorf("the claim got %q", said)
	}
}
