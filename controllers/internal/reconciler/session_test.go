package reconciler

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// sessionLocks is a fake cache. It has the given number of locks in each namespace, all held by the same session.
type sessionLocks struct {
	client.Client
	count map[string]int
}

func (c sessionLocks) List(_ context.Context, into client.ObjectList, opts ...client.ListOption) error {
	namespace, list := (&client.ListOptions{}).ApplyOptions(opts).Namespace, into.(*v1alpha1.DistLockList)
	for i := range c.count[namespace] {
		list.Items = append(list.Items, v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint("lock-", i)}})
	}
	return nil
}

// delayRecorder is a work queue that records the delay of each lock.
type delayRecorder struct {
	workQueue
	delays map[string]time.Duration
}

func (q delayRecorder) Add(r reconcile.Request) { q.AddAfter(r, 0) }

func (q delayRecorder) AddAfter(r reconcile.Request, d time.Duration) { q.delays[r.String()] = d }

// The cleanup after a large session is rate limited, but delays neither a lock with a waiter nor another session.
func TestSession_CleanupIsSpacedPerSession(t *testing.T) {
	cluster := &Cluster{Client: sessionLocks{count: map[string]int{"large": 1000, "small": 2}}, Clock: clock.RealClock{}}
	w, q := &Watches{Cluster: cluster, Replica: NewReplicaState(cluster)}, delayRecorder{delays: map[string]time.Duration{}}
	w.Replica.Index.Update(types.NamespacedName{Namespace: "large", Name: "lock-998"}, queue.Entry{Kind: protocol.KindJob, UID: "waiter", Phase: queue.Waiting})
	for _, namespace := range []string{"large", "small"} {
		session := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "session", UID: types.UID(namespace)}}
		w.OnLocks().Delete(t.Context(), event.DeleteEvent{Object: session}, q)
	}
	for lock, want := range map[string]time.Duration{"large/lock-999": 999 * idleLockInterval, "large/lock-998": 0, "small/lock-1": idleLockInterval} {
		if got, enqueued := q.delays[lock]; !enqueued || got != want {
			t.Errorf("%s: enqueued %t after %v, want after %v", lock, enqueued, got, want)
		}
	}
}

// unavailableReader fails every read.
type unavailableReader struct{ client.Reader }

func (unavailableReader) Get(context.Context, client.ObjectKey, client.Object, ...client.GetOption) error {
	return context.DeadlineExceeded
}

// The cache can show a session from before its heartbeat was granted. If the live read then fails, the session has not ended.
func TestReadSession_LiveReadFails(t *testing.T) {
	a := newJobCluster() // its cache returns a lock without holders for the session
	a.reconciler.cluster.Live = unavailableReader{}
	hold := v1alpha1.Hold{Owner: "client", Ref: &v1alpha1.ObjectRef{Kind: "DistLock", Name: "session", UID: a.lock.UID}}
	found, err := a.reconciler.holds.readSession(t.Context(), a.reconciler.newReader(a.key), lockSnapshot{Key: a.key, Lock: a.lock}, hold)
	if err == nil || found.facts.SessionEnded {
		t.Errorf("the session has ended: %t, with error %v; want only an error", found.facts.SessionEnded, err)
	}
}
