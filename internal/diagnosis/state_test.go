package diagnosis

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A granted Job that stays suspended can have a rejected update, so the controller is not blamed.
func TestSummary_GrantedJobStillSuspended(t *testing.T) {
	now := time.Now()
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name: "old", UID: "old", Labels: map[string]string{v1alpha1.GatedLabel: "true"}, Annotations: map[string]string{v1alpha1.LockAnnotation: "db"},
	}, Spec: batchv1.JobSpec{Suspend: new(true)}}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "db"}}
	l.Status.Holders = []v1alpha1.Hold{{Owner: protocol.JobOwner("old", "old"), Ref: protocol.JobRef("old", "old"), AcquireTime: metav1.NewMicroTime(now.Add(-time.Hour))}}
	s := (&Snapshot{Locks: []*v1alpha1.DistLock{l}, Jobs: []*batchv1.Job{job}, HasPods: true}).Usages().Of(l).Summary(now)
	if s.State != Stuck || len(s.Problems) != 1 || s.Problems[0].Reason != HolderStuck {
		t.Errorf("got %s with %v", s.State, s.Problems)
	}
}
