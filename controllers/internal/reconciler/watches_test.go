package reconciler

import (
	"testing"
	"time"

	"k8s.io/client-go/util/workqueue"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// After a conflict, the controller reads the lock live. Older versions that the watch delivers later must be ignored.
func TestWatch_OlderLockVersionIsIgnored(t *testing.T) {
	c := clocktesting.NewFakePassiveClock(time.Now())
	w := &Watches{Replica: NewReplicaState(&Cluster{Clock: c})}
	free, held := &v1alpha1.DistLock{}, &v1alpha1.DistLock{}
	free.UID, free.ResourceVersion = "lock", "11"
	held.UID, held.ResourceVersion = "lock", "12"
	held.Status.Holders = []v1alpha1.Hold{{Owner: "a", FencingToken: 11}}
	w.Replica.observeLock(held)
	c.SetTime(c.Now().Add(time.Minute))
	q := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
	defer q.ShutDown()
	for _, l := range []*v1alpha1.DistLock{free, held} {
		w.OnLocks().Update(t.Context(), event.UpdateEvent{ObjectOld: free, ObjectNew: l}, q)
	}
	if _, d := w.Replica.Tracker.HoldAge("lock", "a"); d != time.Minute {
		t.Errorf("seen for %v, want a minute", d)
	}
}
