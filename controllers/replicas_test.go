package controllers

import (
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func TestLocksThatSomebodyWantsAreServedFirst(t *testing.T) {
	t.Parallel()
	request := func(name string) reconcile.Request {
		return reconcile.Request{NamespacedName: types.NamespacedName{Name: name}}
	}
	q := &replicaQueue{
		PriorityQueue: priorityqueue.New[reconcile.Request](t.Name()),
		leads:         func() bool { return true },
		isUrgent:      func(lock types.NamespacedName) bool { return lock.Name == "wanted" },
	}
	defer q.ShutDown()
	for _, name := range []string{"a", "b", "wanted"} {
		q.Add(request(name))
	}
	for _, want := range []string{"wanted", "a", "b"} {
		got, _ := q.Get()
		if got.Name != want {
			t.Errorf("%s comes, and not %s", got.Name, want)
		}
		q.Done(got)
	}
}
