package diagnosis

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The stored queue has room for a few; the others stand behind it.
func TestQueue_BeyondStoredQueue(t *testing.T) {
	t.Parallel()
	at := func(second int64) metav1.Time { return metav1.Unix(1000+second, 0) }
	job := func(name string, second int64, annotations ...string) batchv1.Job {
		j := batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), CreationTimestamp: at(second)}}
		j.Namespace, j.Labels, j.Spec.Suspend = "billing", map[string]string{v1alpha1.GatedLabel: "true"}, new(true)
		j.Annotations = map[string]string{v1alpha1.LockAnnotation: "ledger"}
		for i := 0; i < len(annotations); i += 2 {
			j.Annotations[annotations[i]] = annotations[i+1]
		}
		return j
	}
	finished := job("finished", 0)
	finished.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: "True"}}
	succeeded := job("succeeded", 0) // it gives the lock back before it is Complete
	succeeded.Spec.Suspend = new(false)
	other := job("other", 0, v1alpha1.LockAnnotation, "another")
	guest := job("guest", 6, v1alpha1.LockAnnotation, "billing/ledger")
	guest.Namespace = "reports"
	jobs := []batchv1.Job{
		job("late", 9), job("stored", 3), job("holder", 1), finished, succeeded, other,
		job("revoked", 2, v1alpha1.QueuedAtAnnotation, "1970-01-01T00:16:48.000000Z"), // second 8
		guest, job("urgent", 9, v1alpha1.AheadAnnotation, "5s"), job("b", 5), job("a", 5), job("greedy", 1, v1alpha1.PermitsAnnotation, "9"),
	}
	claims := []v1alpha1.LockClaim{
		{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "claim", UID: "c", CreationTimestamp: at(7)}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"}},
		{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "lost", UID: "d"}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"}, Status: v1alpha1.LockClaimStatus{FencingToken: 3}},
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2)), AllowedNamespaces: []string{"reports"}}}
	l.Status.Holders = []v1alpha1.Hold{{Owner: protocol.JobOwner(jobs[2].Name, jobs[2].UID), Mode: v1alpha1.Shared, Permits: 2}}
	stored := protocol.JobRequest(l.Spec, &jobs[1]).Waiter
	l.Status.Queue = []v1alpha1.Waiter{stored}

	queue, impossible := (&Snapshot{Jobs: Pointers(jobs), Claims: Pointers(claims)}).Usages().Of(l).Queue()
	var order []string
	for _, w := range queue {
		order = append(order, w.Ref.Name)
	}
	if got, want := strings.Join(order, " "), "stored urgent a b guest claim revoked late"; got != want {
		t.Errorf("the queue is %s, want %s", got, want)
	}
	if len(impossible) != 1 || impossible[0].Ref.Name != "greedy" {
		t.Errorf("impossible are %v, want greedy", impossible)
	}
	if got := queue[0].Since; !got.Equal(at(3).Time) {
		t.Errorf("the first has waited since %s", got)
	}
}
