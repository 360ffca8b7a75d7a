//go:build linux

package recipes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const competitorPrefix = "competitor-"

// competitor always has a claim on a lock, and releases the lock only when another request is waiting. It therefore
// holds the lock whenever the recipe does not.
type competitor struct {
	lock client.ObjectKey

	mu      sync.Mutex
	claims  int              // how many it has created
	yielded sets.Set[string] // the owners of the requests for which it has released the lock
}

func isCompetitor(ref *v1alpha1.ObjectRef) bool {
	return ref != nil && strings.HasPrefix(ref.Name, competitorPrefix)
}

func isHeldByCompetitor(l *v1alpha1.DistLock) bool {
	return len(l.Status.Holders) > 0 && isCompetitor(l.Status.Holders[0].Ref)
}

func (c *competitor) latestClaim() *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.lock.Namespace, Name: fmt.Sprint(competitorPrefix, c.claims)},
		Spec:       v1alpha1.LockClaimSpec{LockName: c.lock.Name},
	}
}

// compete requests the lock, and yields it until ctx ends.
func (c *competitor) compete(ctx context.Context) error {
	if err := testEnv.Client().Create(ctx, c.latestClaim()); err != nil {
		return err
	}
	return watchLock(ctx, c.lock, func(l *v1alpha1.DistLock) (bool, error) {
		return false, c.yield(ctx, l)
	})
}

// yield moves the competitor to the end of the queue if it is blocking another request.
func (c *competitor) yield(ctx context.Context, l *v1alpha1.DistLock) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := c.latestClaim()
	waiter := slices.IndexFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return !isCompetitor(w.Ref) })
	if waiter < 0 || !isHeldByCompetitor(l) || l.Status.Holders[0].Ref.Name != held.Name {
		return nil
	}
	c.yielded = sets.New(l.Status.Queue[waiter].Owner).Union(c.yielded)
	c.claims++
	if err := testEnv.Client().Create(ctx, c.latestClaim()); err != nil {
		return err
	}
	return testEnv.Client().Delete(ctx, held)
}

// turns returns the number of turns that the competitor has finished.
func (c *competitor) turns() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.yielded.Len()
}

// holds reports whether the competitor holds the lock, once the controller has acted on all claims.
func (c *competitor) holds(ctx context.Context) (bool, error) {
	l := &v1alpha1.DistLock{}
	err := fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		if err := testEnv.Client().Get(ctx, c.lock, l); err != nil {
			return false, err
		}
		others, err := otherClaims(ctx, c.lock)
		return isSettled(l, others), err
	})
	return isHeldByCompetitor(l), err
}

// isSettled reports whether a lock keeps its holder until the recipe does something.
func isSettled(l *v1alpha1.DistLock, others []v1alpha1.LockClaim) bool {
	if len(l.Status.Holders) == 0 {
		return false
	}
	if isHeldByCompetitor(l) {
		return len(others) == 0
	}
	holder := l.Status.Holders[0]
	isHolder := func(claim v1alpha1.LockClaim) bool { return claim.UID == holder.Ref.UID }
	return hasLease(holder) || holder.Ref.Kind == "Job" || slices.ContainsFunc(others, isHolder)
}

func hasLease(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds != nil }

// otherClaims returns the claims that hold a lock or wait for it, except the competitor's.
func otherClaims(ctx context.Context, lock client.ObjectKey) ([]v1alpha1.LockClaim, error) {
	list := &v1alpha1.LockClaimList{}
	err := testEnv.Client().List(ctx, list, client.InNamespace(lock.Namespace))
	return slices.DeleteFunc(list.Items, func(claim v1alpha1.LockClaim) bool {
		isActive := lockclaim.IsWaiting(&claim) || lockclaim.IsHolding(&claim)
		return !isActive || claim.Spec.LockName != lock.Name || strings.HasPrefix(claim.Name, competitorPrefix)
	}), err
}

// endHolds ends a lock's leases, and deletes those of its otherClaims that match.
func endHolds(ctx context.Context, lock client.ObjectKey, matches func(*v1alpha1.LockClaim) bool) error {
	claims, err := otherClaims(ctx, lock)
	for _, claim := range claims {
		if matches(&claim) {
			err = errors.Join(err, client.IgnoreNotFound(testEnv.Client().Delete(ctx, &claim)))
		}
	}
	return errors.Join(err, retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		l := &v1alpha1.DistLock{}
		if err := testEnv.Client().Get(ctx, lock, l); err != nil {
			return err
		}
		if !slices.ContainsFunc(l.Status.Holders, hasLease) {
			return nil
		}
		l.Status.Holders = nil
		return testEnv.Client().Status().Update(ctx, l)
	}))
}

// watchLock passes a lock's current version and each later one to done, until that reports true or fails, or ctx ends.
func watchLock(ctx context.Context, lock client.ObjectKey, done func(*v1alpha1.DistLock) (bool, error)) error {
	for ctx.Err() == nil {
		if finished, err := watchLockOnce(ctx, lock, done); finished || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// watchLockOnce is like watchLock, but reports false when the API server ends the watch.
func watchLockOnce(ctx context.Context, lock client.ObjectKey, done func(*v1alpha1.DistLock) (bool, error)) (bool, error) {
	list := &v1alpha1.DistLockList{}
	namespace := client.InNamespace(lock.Namespace)
	name := client.MatchingFields{"metadata.name": lock.Name}
	if err := testEnv.Client().List(ctx, list, namespace, name); err != nil {
		return false, err
	}
	if finished, err := done(&list.Items[0]); finished || err != nil {
		return finished, err
	}
	since := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: list.ResourceVersion}}
	w, err := testEnv.Client().Watch(ctx, list, namespace, name, since)
	if err != nil {
		return false, err
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		l, isLock := event.Object.(*v1alpha1.DistLock)
		if !isLock {
			break
		}
		if finished, err := done(l); finished || err != nil {
			return finished, err
		}
	}
	return false, nil
}
