package reconciler

import (
	"context"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers/internal/fair"
)

// Locks that others are waiting for are served before a backlog of idle ones.
func TestClassify_UrgentLocksGoFirst(t *testing.T) {
	a := newJobCluster()
	a.arrive("first", time.Second)
	evicted := client.ObjectKeyFromObject(a.evictKey(t))
	idle := types.NamespacedName{Namespace: a.key.Namespace, Name: "idle"}
	atHub := types.NamespacedName{Namespace: a.key.Namespace, Name: "global"}
	a.reconciler.hubWorkers.tryAcquire(atHub)
	q := fair.Queue[types.NamespacedName]{Classify: a.reconciler.Classify}
	for _, lock := range []types.NamespacedName{idle, a.key, evicted, atHub} {
		q.Push(lock)
	}
	for _, want := range []types.NamespacedName{atHub, a.key, evicted, idle} {
		if got := q.Pop(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Requests for missing locks use the workers of their own namespace, so that they can't delay the one that they name.
func TestClassify_MissingLockCountsAgainstRequester(t *testing.T) {
	a := newJobCluster()
	a.arriveFrom("guests", "first")
	a.reconciler.cluster.Client = missingObjects{}
	if got := a.reconciler.Classify(a.key).Namespace; got != "guests" {
		t.Errorf("the lock counts against %s, want guests", got)
	}
}

// missingObjects is a cache without objects.
type missingObjects struct{ client.Client }

func (missingObjects) Get(context.Context, client.ObjectKey, client.Object, ...client.GetOption) error {
	return errGone
}
