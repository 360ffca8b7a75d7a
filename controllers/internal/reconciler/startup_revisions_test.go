package reconciler

import (
	"strconv"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Only the disputes since the last grant count, or a long rollout would let the failed revision go first again. A pod
// that becomes Ready can make the replica forget the lock during a reconcile.
func TestRevisionMemory_Disputes(t *testing.T) {
	lock := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "a"}}
	failed := protocol.Revision{Workload: protocol.Workload{Name: "shop"}, Hash: "bad"}
	var memory revisionMemory
	memory.markFailed(client.ObjectKeyFromObject(lock), failed)
	for version, step := range []struct {
		token     int64
		recovered bool
		want      int
	}{
		{token: 0, want: 1}, // a recreated lock
		{token: 0, want: 2},
		{token: 7, want: 1},
		{token: 7, recovered: true, want: 0},
	} {
		lock.ResourceVersion = strconv.Itoa(version)
		lock.Status.FencingToken = step.token
		if step.recovered {
			memory.forget(client.ObjectKeyFromObject(lock), failed)
		}
		if got := memory.recordDispute(lock); got != step.want {
			t.Errorf("version %d: got %d disputes, want %d", version, got, step.want)
		}
	}
}
