package quorum_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

func acquire(t *testing.T, q *lock.Quorum, name string, opts ...lock.Option) *lock.QuorumHold {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	h, err := q.Acquire(ctx, name, opts...)
	if err == nil {
		t.Cleanup(func() { _ = h.Release(t.Context()) }) // or Close would wait for it; the test can have lost it
	}
	fixture.Must(t, err)
	return h
}

// holders returns the number of clusters in which the lock is held.
func holders(t *testing.T, name string) (n int) {
	t.Helper()
	for _, c := range members {
		n += len(c.read(t, name).Status.Holders)
	}
	return n
}

// The next holder waits and gets a greater token.
func TestQuorum_NextHolderHasGreaterToken(t *testing.T) {
	t.Parallel()
	name, q, other := newLock(t), newSite(t).quorum(t), newSite(t).quorum(t)
	first := acquire(t, q, name)
	fixture.Must(t, first.Check(t.Context()))
	if _, err := other.Acquire(t.Context(), name, lock.Wait(2*time.Second)); !errors.Is(err, lock.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("while the lock is held: %v", err)
	}
	next := make(chan error, 1)
	go func() {
		next <- other.Do(t.Context(), name, func(ctx context.Context, h *lock.QuorumHold) error {
			if first.Context().Err() == nil || h.Token() <= first.Token() || ctx.Err() != nil {
				t.Errorf("token %d after %d; the first one has ended: %v", h.Token(), first.Token(), first.Context().Err())
			}
			return nil
		})
	}()
	fixture.Until(t, "queued", func() bool { return members[0].hasWaiter(t, name) })
	fixture.Must(t, first.Release(t.Context()))
	fixture.Must(t, first.Release(t.Context()))
	fixture.Must(t, <-next)
	fixture.Until(t, "free everywhere", func() bool { return holders(t, name) == 0 })
	if err := first.Check(t.Context()); !errors.Is(err, lock.ErrNotHeld) {
		t.Errorf("after its release: %v", err)
	}
}

// The holder survives the loss of a cluster, and reacquires it when it returns.
func TestQuorum_MinorityLostAndReacquired(t *testing.T) {
	t.Parallel()
	for away, where := range []string{"first", "second", "third"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			name, s := newLock(t), newSite(t)
			q := s.quorum(t)
			s.links[away].Cut(true)
			h := acquire(t, q, name, lock.Lease(fixture.SteadyLease))
			if n := holders(t, name); n != 2 {
				t.Errorf("held in %d clusters", n)
			}
			s.links[away].Cut(false)
			fixture.Until(t, "taken back", func() bool { return holders(t, name) == 3 })
			s.links[(away+1)%3].Cut(true)
			fixture.Until(t, "without the next one", func() bool { return h.Context().Err() != nil || heldInOneCluster(t, h, name, away) })
			fixture.Must(t, h.Release(t.Context()))
		})
	}
}

// The first cluster has the greatest tokens, and the second holder never contacts it.
func TestQuorum_TokensIncreaseAcrossMajorities(t *testing.T) {
	t.Parallel()
	name, here, there := newLock(t), newSite(t), newSite(t)
	here.links[2].Cut(true)
	there.links[0].Cut(true)
	q, other := here.quorum(t), there.quorum(t)
	last := int64(0)
	for range 3 {
		for _, q := range []*lock.Quorum{q, other} {
			h := acquire(t, q, name)
			if h.Token() <= last {
				t.Errorf("token %d after %d", h.Token(), last)
			}
			last = h.Token()
			fixture.Must(t, h.Release(t.Context()))
		}
	}
}

// heldInOneCluster reports whether a hold outlasts a lease without one cluster.
func heldInOneCluster(t *testing.T, h *lock.QuorumHold, name string, takenBack int) bool {
	t.Helper()
	l := members[takenBack].read(t, name)
	if len(l.Status.Holders) == 0 {
		t.Fatal("lost where it was taken back")
	}
	held := l.Status.Holders[0]
	return held.RenewTime.Sub(held.AcquireTime.Time) > fixture.SteadyLease+time.Second && time.Until(h.ValidUntil()) > 0
}

// A hold is lost with its majority.
func TestQuorum_MajorityLost(t *testing.T) {
	t.Parallel()
	name, s := newLock(t), newSite(t)
	other := newSite(t).quorum(t)
	h := acquire(t, s.quorum(t), name, lock.Lease(5*time.Second))
	s.links[0].Cut(true)
	s.links[2].Cut(true)
	next := acquire(t, other, name, lock.Lease(fixture.SteadyLease))
	if h.Context().Err() == nil || time.Now().Before(h.ValidUntil()) {
		t.Errorf("valid until %s, and another one holds the lock", h.ValidUntil())
	}
	<-h.Lost()
	if why := context.Cause(h.Context()); !errors.Is(why, lock.ErrLost) || next.Token() <= h.Token() {
		t.Errorf("ended with %v; token %d after %d", why, next.Token(), h.Token())
	}
	s.links[0].Cut(false)
	s.links[2].Cut(false)
	if err := h.Release(t.Context()); !errors.Is(err, lock.ErrNotHeld) {
		t.Errorf("released: %v", err)
	}
	fixture.Must(t, next.Check(t.Context()))
	fixture.Must(t, next.Release(t.Context()))
}

// A revocation in one cluster revokes the whole hold.
func TestQuorum_RevokeInOneCluster(t *testing.T) {
	t.Parallel()
	name, q := newLock(t), newSite(t).quorum(t)
	held, revoked := make(chan *lock.QuorumHold), make(chan error)
	go func() {
		revoked <- q.Do(t.Context(), name, func(ctx context.Context, h *lock.QuorumHold) error {
			held <- h
			<-ctx.Done()
			return nil
		}, lock.Lease(fixture.SteadyLease))
	}()
	h := <-held
	fixture.Until(t, "revoked", func() bool { // the holder has the lock there soon, if it had the majority without it, and renews it meanwhile
		l := members[1].read(t, name)
		if len(l.Status.Holders) == 0 {
			return false
		}
		l.Status.Holders[0].RevokeTime = &metav1.MicroTime{Time: time.Now()}
		return members[1].client.Status().Update(t.Context(), l) == nil
	})
	if err := h.Check(t.Context()); !errors.Is(err, lock.ErrRevoked) {
		t.Errorf("got %v", err)
	}
	err := <-revoked
	if !errors.Is(err, lock.ErrRevoked) {
		t.Errorf("ended with %v", err)
	}
	fixture.Until(t, "free everywhere", func() bool { return holders(t, name) == 0 })
}

// Another holder in a single cluster only removes that cluster from the quorum.
func TestQuorum_MinorityHolderDoesNotBlock(t *testing.T) {
	t.Parallel()
	name, q, other := newLock(t), newSite(t).quorum(t), newSite(t).quorum(t)
	alone, err := lock.NewClient(members[0].Config(), lock.Namespace("default"))
	fixture.Must(t, err)
	defer func() { fixture.Must(t, alone.Close(context.WithoutCancel(t.Context()))) }()
	minority, err := alone.Acquire(t.Context(), name)
	fixture.Must(t, err)
	defer func() { fixture.Must(t, minority.Release(t.Context())) }()
	first := acquire(t, q, name)
	got := make(chan *lock.QuorumHold)
	go func() { got <- acquire(t, other, name, lock.Lease(fixture.SteadyLease)) }()
	fixture.Until(t, "queued", func() bool { return members[0].hasWaiter(t, name) })
	fixture.Must(t, first.Release(t.Context()))
	fixture.Must(t, (<-got).Release(t.Context()))
}

// A request that cannot succeed is rejected immediately.
func TestQuorum_InvalidRequests(t *testing.T) {
	t.Parallel()
	name, s := newLock(t), newSite(t)
	q := s.quorum(t)
	if _, err := q.Acquire(t.Context(), "misspelt"); !errors.Is(err, lock.ErrNoLock) {
		t.Errorf("without a lock: %v", err)
	}
	s.links[0].Cut(true)
	s.links[1].Cut(true)
	if _, err := q.Acquire(t.Context(), name); err == nil || !strings.Contains(err.Error(), "2 of 3 clusters") {
		t.Errorf("without a majority: %v", err)
	}
	fixture.Until(t, "free again", func() bool { return holders(t, name) == 0 })
}
