package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// This file runs a session, which the option Sessions uses to keep many holds alive with one renewal. The "heartbeat" is an
// ordinary hold on a per-key lock of its own. A "joined" hold is one that refers to the heartbeat, or is about to, and the
// controller ends it once the heartbeat has ended. So every joined hold must stop before the heartbeat can expire (rule: the
// holder stops first).
//
// Two goroutines run until the heartbeat ends. watch follows the client's locks, and ends a joined hold that was revoked or
// removed. monitor reads the clocks, and ends all joined holds when the session runs out.

// session renews one hold, the heartbeat, on behalf of its joined holds.
//
// A holder must learn of a revocation before its lease ends, and renewing another lock does not reveal
// one. A heartbeat therefore counts only once the watch has delivered it. The watch delivers changes to
// the client's locks in order, so it has then delivered every earlier revocation.
type session struct {
	backend   *backend.Backend
	heartbeat *lease.Lease
	ref       v1alpha1.ObjectRef
	conn      *transport.Conn // for the watch

	mu         sync.Mutex
	delivered  int64         // the resourceVersion that the watch has reached
	leaseStart clock.Instant // when the last delivered heartbeat was sent
	joined     map[string]joinedLease
}

type joinedLease struct {
	*lease.Lease
	joinedAt int64 // versions up to this one can predate the hold
}

func start(ctx context.Context, b *backend.Backend, heartbeat *lease.Lease) (*session, error) {
	lock := heartbeat.View.Latest()
	if lock == nil {
		return nil, lockerr.ErrLost
	}
	if err := checkUnlimited(lock); err != nil { // the parent might have just changed
		return nil, err
	}
	conn, err := b.Endpoint.Connect(transport.NewQueue(2))
	if err != nil {
		return nil, err
	}
	s := &session{backend: b, heartbeat: heartbeat, ref: protocol.SessionRef(lock), conn: conn, leaseStart: heartbeat.RenewedAt(), joined: map[string]joinedLease{}}
	if _, err = s.list(ctx); err != nil { // for example, RBAC forbids it
		conn.Close()
		return nil, err
	}
	b.Go(s.watch)
	b.Go(s.monitor)
	return s, nil
}

// Ref implements lease.Session.
func (s *session) Ref() v1alpha1.ObjectRef { return s.ref }

// Add implements lease.Session.
func (s *session) Add(l *lease.Lease) {
	s.mu.Lock()
	s.joined[l.View.Name] = joinedLease{l, l.View.Version()}
	s.mu.Unlock()
	l.Hold.OnEnd(func(error) { s.Remove(l) })
	if !s.heartbeat.Hold.Active() { // monitor might have missed this joined hold
		s.endJoined()
	}
}

// Remove implements lease.Session.
func (s *session) Remove(l *lease.Lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.joined[l.View.Name].Lease == l { // the client might have reacquired the lock
		delete(s.joined, l.View.Name)
	}
}

// Remaining implements lease.Session.
func (s *session) Remaining() time.Duration {
	sent := s.heartbeat.RenewedAt() // first, so that it belongs to the version below or an earlier one
	s.mu.Lock()
	defer s.mu.Unlock()
	// The renewal counts only if the watch has reached it. Otherwise an administrator could revoke a joined hold while the watch
	// is stalled, and further heartbeats would keep that joined hold working.
	if s.delivered >= s.heartbeat.View.Version() {
		s.leaseStart = sent
	}
	return clock.Remaining(s.heartbeat.Duration, s.leaseStart, s.backend.Now())
}

// monitor ends all joined holds when the session ends. It reconnects a watch that has fallen silent.
func (s *session) monitor() {
	heartbeat, duration := s.heartbeat.Hold, s.heartbeat.Duration
	for lastReset := (clock.Instant{}); heartbeat.Active(); {
		sent, remaining := s.heartbeat.RenewedAt(), s.Remaining()
		if remaining <= 0 {
			_ = heartbeat.End(lockerr.ErrLost)
		}
		if !s.hasDelivered(sent) && s.backend.Now().Observed(sent) > duration/5 && lastReset != sent {
			lastReset = sent
			s.conn.Reset()
		}
		retry.Sleep(heartbeat.Lifetime(), min(remaining, clock.PollInterval(duration)))
	}
	s.endJoined()
	s.conn.Close()
	s.backend.Untrack(heartbeat) // releasing a lost heartbeat would free the locks before their holders stop
}

func (s *session) hasDelivered(heartbeat clock.Instant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leaseStart.Mono >= heartbeat.Mono
}

func (s *session) endJoined() {
	for _, m := range s.snapshot() {
		_ = m.Hold.End(fmt.Errorf("%w: session %s has ended", lockerr.ErrLost, s.ref.Name))
	}
}

func (s *session) watch() {
	ctx := s.heartbeat.Hold.Lifetime()
	for loop := retry.NewLoop(); ctx.Err() == nil; loop.Sleep(ctx) {
		from, err := s.list(ctx)
		if err != nil {
			continue
		}
		w, err := watchtools.NewRetryWatcherWithContext(logr.NewContext(ctx, logr.Discard()), from, s)
		if err != nil {
			continue
		}
		for e := range w.ResultChan() { // until it cannot resume from the last version
			if lock, ok := e.Object.(*v1alpha1.DistLock); ok && e.Type != watch.Bookmark {
				s.advance(s.observe(lock, e.Type == watch.Deleted))
			}
		}
		w.Stop()
	}
}

// ownLocks selects the locks that were last granted to this client.
func (s *session) ownLocks(o metav1.ListOptions) metav1.ListOptions {
	o.FieldSelector = fields.OneTermEqualSelector("status.lastClient", s.backend.ID).String()
	return o
}

// WatchWithContext implements cache.WatcherWithContext.
func (s *session) WatchWithContext(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	return s.conn.WatchLocks(ctx, s.ownLocks(o))
}

// list observes the client's locks, and returns the version to watch from.
func (s *session) list(ctx context.Context) (string, error) {
	locks, err := s.conn.ListLocks(ctx, s.ownLocks(metav1.ListOptions{}), s.heartbeat.Duration/5)
	if err != nil {
		return "", err
	}
	version, err := protocol.ParseVersion(locks.ResourceVersion)
	if err != nil {
		return "", err
	}
	listed := sets.New[string]()
	for _, lock := range locks.Items {
		listed.Insert(lock.Name)
		s.observe(&lock, false)
	}
	for _, m := range s.snapshot() {
		if !listed.Has(m.View.Name) && m.joinedAt < version {
			// The list is later than the joined hold's grant, so its lock was deleted or granted to another client. A joined hold that
			// was granted the lock after the list is missing too, but has a greater joinedAt.
			_ = m.Hold.End(lockerr.ErrLost)
		}
	}
	s.advance(version)
	return locks.ResourceVersion, nil
}

// observe ends a joined hold if this version of its lock requires it, and returns the resourceVersion. gone
// means that the lock was deleted or granted to another client; its content is then stale.
func (s *session) observe(lock *v1alpha1.DistLock, gone bool) int64 {
	version, err := protocol.ParseVersion(lock.ResourceVersion)
	if err != nil {
		return 0 // protocol.StateOf reports it
	}
	s.mu.Lock()
	m := s.joined[lock.Name]
	s.mu.Unlock()
	if m.Lease != nil && version > m.joinedAt {
		loss := lockerr.ErrLost
		if !gone {
			m.View.Observe(lock)
			loss = m.LossIn(lock)
		}
		if loss != nil {
			_ = m.Hold.End(loss)
		}
	}
	return version
}

// advance records that all changes up to a version have been acted on.
func (s *session) advance(version int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delivered = max(s.delivered, version)
}

func (s *session) snapshot() []joinedLease {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.joined))
}
