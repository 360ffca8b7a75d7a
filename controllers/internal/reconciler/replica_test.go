package reconciler

import (
	"testing"

	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
)

// A revocation that is reported after its Job's deletion leaves no record in the deduplicator.
func TestEvents_RecordIsForgottenWhenHoldEnds(t *testing.T) {
	m := NewReplicaState(&Cluster{Clock: clock.RealClock{}})
	held := &v1alpha1.DistLock{}
	held.UID = "lock"
	held.Status.Holders = []v1alpha1.Hold{{Owner: "job/a/job", FencingToken: 1, Ref: &v1alpha1.ObjectRef{APIVersion: "batch/v1", Kind: "Job", UID: "job"}}}
	m.observeLock(held)
	m.Reported.MarkIfNew("job", events.Revoked)
	free := held.DeepCopy()
	free.Status.Holders = nil
	m.observeLock(free)
	if !m.Reported.MarkIfNew("job", events.Revoked) {
		t.Error("the deduplicator still has the Job's event")
	}
}
