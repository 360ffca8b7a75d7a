package gather

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// MaxAside is how many of those that want several locks are looked at in each decision.
const MaxAside = 64

// reserveAfter is how long somebody stands aside who wants several locks. After that, the one that
// came first joins the queue of one lock after the other, and keeps what it gets. Only one in each
// namespace does this at a time, so no two wait for each other.
const reserveAfter = 5 * time.Minute

// addAside makes the requests of those that want this lock together with others. They hold up
// nobody, except for the one whose turn it is to reserve.
func (rs *requestMaker) addAside(ctx context.Context) error {
	aside := rs.Contenders.Aside(rs.g.Key, MaxAside)
	if len(aside) == 0 {
		return nil
	}
	reserver, err := rs.reserver(ctx, rs.g)
	if err != nil {
		return err
	}
	if a, found := rs.Contenders.Find(rs.g.Key, reserver); found && len(aside) == MaxAside {
		aside = append(aside, a) // it may be behind requests that can never be granted
	}
	for _, a := range aside {
		request, err := rs.requestOf(ctx, a)
		if err != nil {
			return err
		}
		rs.g.InHub[a.UID] = rs.oneInHub(ctx, rs.g.Key.Namespace, a.Several)
		if request == nil || a.UID != reserver {
			continue
		}
		// If the cache is behind, it only joins another queue.
		locks, err := rs.cachedLocks(ctx, rs.g.Key.Namespace, a.Several)
		if err != nil {
			return err
		}
		if next := protocol.NextToReserve(locks, request.Owner); next >= 0 && protocol.LockNames(a.Several)[next] == rs.g.Key.Name {
			*request = request.Queued()
		}
	}
	return nil
}

// reserver returns the Job or claim that may reserve locks now, or "": the first that can get all its
// locks. The time of its creation is the API server's, so it is compared with that clock.
func (r *Reader) reserver(ctx context.Context, g *Facts) (types.UID, error) {
	for _, first := range r.Contenders.AllAside(g.Key.Namespace) {
		now, err := r.Server.Time(ctx)
		if err != nil {
			return "", err
		}
		if left := first.Since.Add(reserveAfter).Sub(now); left > 0 {
			g.LookAgainIn = protocol.Soonest(g.LookAgainIn, left)
			return "", nil
		}
		// The turn to reserve can pass on without any event for this lock.
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
		if locks, err := r.cachedLocks(ctx, g.Key.Namespace, first.Several); err != nil || locks != nil {
			return first.UID, err
		}
	}
	return "", nil
}

// cachedLocks returns the locks with these names as the cache shows them, or nil if nobody can get all of
// them: one doesn't exist, or lives in a hub.
func (r *Reader) cachedLocks(ctx context.Context, namespace, names string) ([]protocol.State, error) {
	var locks []protocol.State
	for _, name := range protocol.LockNames(names) {
		lock := &v1alpha1.DistLock{}
		if err := r.Client.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, lock, client.UnsafeDisableDeepCopy); err != nil {
			return nil, client.IgnoreNotFound(err)
		}
		if lock.Spec.Hub != nil {
			return nil, nil
		}
		locks = append(locks, protocol.State{Status: lock.Status})
	}
	return locks, nil
}

// oneInHub returns which of several locks lives in a hub, as the cache shows them, or "".
func (r *Reader) oneInHub(ctx context.Context, namespace, names string) string {
	for _, name := range protocol.LockNames(names) {
		lock := &v1alpha1.DistLock{}
		if err := r.Client.Get(ctx, types.NamespacedName{Namespace: namespace, Name: name}, lock, client.UnsafeDisableDeepCopy); err == nil && lock.Spec.Hub != nil {
			return name
		}
	}
	return ""
}

// Reserves reports whether a Job or claim keeps the locks that it has while it waits for others.
func (r *Reader) Reserves(ctx context.Context, g *Facts, uid types.UID) (bool, error) {
	reserver, err := r.reserver(ctx, g)
	return reserver == uid, err
}
