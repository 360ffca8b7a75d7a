package recovery

import (
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// longGone exceeds the lag of a connected replica's cache, and is less than the time to detect a silent server.
const longGone = 4 * time.Second

// forbidGrantsToDeleted fails the test if a Job or claim enters a lock's holders or queue long after its deletion.
// The queue counts too, because a releasing client grants the lock to its head.
func forbidGrantsToDeleted(t *testing.T, c client.WithWatch, namespace string) {
	t.Helper()
	var deleted sync.Map // the time of each deletion, by UID
	for _, list := range []client.ObjectList{&v1alpha1.LockClaimList{}, &batchv1.JobList{}} {
		observe(t, c, namespace, list, func(e watch.EventType, o client.Object) {
			if e == watch.Deleted {
				deleted.Store(o.GetUID(), time.Now())
			}
		})
	}
	requests := map[string]sets.Set[types.UID]{} // in the last version of each lock
	observe(t, c, namespace, &v1alpha1.DistLockList{}, func(_ watch.EventType, o client.Object) {
		now := requestsIn(o.(*v1alpha1.DistLock).Status)
		for uid := range now.Difference(requests[o.GetName()]) {
			if at, found := deleted.Load(uid); found && time.Since(at.(time.Time)) > longGone {
				t.Errorf("the request %s entered DistLock %s %s after its deletion", uid, o.GetName(), time.Since(at.(time.Time)))
			}
		}
		requests[o.GetName()] = now
	})
}

func requestsIn(status v1alpha1.DistLockStatus) sets.Set[types.UID] {
	uids := sets.New[types.UID]()
	for _, h := range status.Holders {
		if h.Ref != nil {
			uids.Insert(h.Ref.UID)
		}
	}
	for _, w := range status.Queue {
		if w.Ref != nil {
			uids.Insert(w.Ref.UID)
		}
	}
	return uids
}

// observe calls each for every version of a kind until the test ends.
func observe(t *testing.T, c client.WithWatch, namespace string, list client.ObjectList, each func(watch.EventType, client.Object)) {
	t.Helper()
	ctx := t.Context()
	w, err := c.Watch(ctx, list, client.InNamespace(namespace))
	fixture.Must(t, err)
	var observer sync.WaitGroup
	t.Cleanup(observer.Wait)
	observer.Go(func() {
		for e := range w.ResultChan() {
			if o, ok := e.Object.(client.Object); ok {
				each(e.Type, o)
			}
		}
		if ctx.Err() == nil {
			t.Errorf("the watch on %T has ended early", list)
		}
	})
}
