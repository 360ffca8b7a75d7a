package lock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/watch"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Sessions renews all of a Client's holds with one write, for processes that hold hundreds of
// locks. name is a DistLock with spec.perKey, under which the Client gets a session lock. All
// holds in a session are lost together.
//
// An Exclusive hold joins at its first renewal if its lease duration matches the session's.
// Holds renew individually if the parent lock or the controller is missing, or if the namespace
// enforces hold ownership.
func Sessions(name string) ClientOption { return func(c *Client) { c.sessions.parent = name } }

// sessionPause is how long a Client that could not get a session waits before it tries again.
const sessionPause = time.Minute

// sessions has the session of a Client. Safe for concurrent use.
type sessions struct {
	parent string // the name of the lock that has a lock for each session; empty: no sessions

	mu       sync.Mutex
	now      *session // nil: none; it may be over
	opening  bool
	failedAt *instant // when a session was not to be had; nil: it was
}

// session renews one hold, the heartbeat, for all that are bound to it.
//
// The holder of a lock must hear of a revocation before its lease is over, and it hears nothing
// from a heartbeat of another lock. So a heartbeat only counts when the watch has shown it: the
// watch shows all changes of this client's locks in the order in which they were stored, and so
// also each revocation before it.
type session struct {
	c         *Client
	heartbeat *Hold
	ref       v1alpha1.ObjectRef
	conn      *connection // of the watch

	mu        sync.Mutex
	shown     int64   // up to which version the watch has shown the locks
	leaseFrom instant // when the last heartbeat was sent that the watch has shown
	holds     map[string]boundHold
}

// boundHold is a hold, and the version of its lock from which it was bound: what was stored before
// says nothing of it.
type boundHold struct {
	*Hold
	from int64
}

// heartbeat is the hold that is renewed for the others; nil: there is none.
func (ss *sessions) heartbeat() *Hold {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.now == nil {
		return nil
	}
	return ss.now.heartbeat
}

// session is the session of the Client. While there is none it returns nil, and gets one in the
// background.
func (c *Client) session() *session {
	ss := &c.sessions
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.now != nil && ss.now.heartbeat.ctx.Err() != nil {
		ss.now = nil
	}
	if ss.parent == "" || ss.now != nil || ss.opening || ss.failedAt != nil && c.now().observed(*ss.failedAt) < sessionPause {
		return ss.now
	}
	ss.opening = true
	c.work.Go(func() {
		s, err := c.openSession()
		ss.mu.Lock()
		defer ss.mu.Unlock()
		ss.now, ss.opening, ss.failedAt = s, false, nil
		if err != nil {
			ss.failedAt = new(c.now())
		}
	})
	return nil
}

func (c *Client) openSession() (*session, error) {
	ctx, cancel := context.WithTimeout(c.open, sessionPause) // the controller has to make the lock, perhaps after hundreds of others
	defer cancel()
	name := fmt.Sprintf("%s.%s-%.8s", c.sessions.parent, c.me.short(), uuid.NewUUID()) // nobody else ever takes it
	h, err := c.Acquire(ctx, name, Exclusive(), func(o *options) error {
		o.renewsItself = true
		return nil
	})
	if err != nil {
		return nil, err
	}
	s := &session{c: c, heartbeat: h, leaseFrom: h.renewedAt(), holds: map[string]boundHold{}}
	lock := h.view.latest()
	if lock == nil {
		return nil, ErrLost
	}
	s.ref = protocol.SessionRef(lock)
	if s.conn, err = connect(c.config, c.namespace, 2, (*connection).hangUp); err != nil {
		return nil, errors.Join(err, h.Release(ctx))
	}
	if _, err = s.list(ctx); err != nil { // such as one that may not list them
		s.conn.close()
		return nil, errors.Join(err, h.Release(ctx))
	}
	c.work.Go(s.watch)
	c.work.Go(s.keep)
	return s, nil
}

// sessionToJoin is the session that the hold is to be bound to with its next renewal; nil: none.
// From now on the hold ends with the session, because nobody may ever know whether that renewal
// was stored.
func (h *Hold) sessionToJoin(ctx context.Context) *session {
	h.mu.Lock()
	joined, alone := h.session, h.renewsItself
	h.mu.Unlock()
	switch {
	case alone:
		return nil
	case joined != nil:
		return joined
	}
	s := h.c.session() //nolint:contextcheck // it outlives this renewal
	if s == nil || s.heartbeat.lease != h.lease || s.left(h.c.now()) < h.lease/2 {
		return nil
	}
	if h.claim != nil && h.c.deleteClaim(ctx, h.claim.Name, h.claim.UID) != nil { // or it would queue again after the hold
		return nil
	}
	s.add(h)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.session = s
	return s
}

// boundTo notes that a renewal has bound the hold to a session; nil: it has left the hold as it was.
// Only a hold that renews itself from now on leaves its session, once the lock shows that it was
// never bound. It is called with h.mu.
func (h *Hold) boundTo(s *session) {
	if s != nil {
		h.leaseStored = protocol.BoundLease
		return
	}
	lock := h.view.latest()
	if h.renewsItself && h.session != nil && lock != nil && !slices.ContainsFunc(lock.Status.Holders, protocol.InSession) {
		h.session.remove(h)
		h.session = nil
	}
}

// renewAlone has a hold that may not be bound to a session renew itself.
func (h *Hold) renewAlone() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewsItself = h.leaseStored == h.lease
}

func (s *session) add(h *Hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds[h.name] = boundHold{h, h.view.latestVersion()}
	context.AfterFunc(h.ctx, func() { s.remove(h) })
}

func (s *session) remove(h *Hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds[h.name].Hold == h { // or the client holds the lock again
		delete(s.holds, h.name)
	}
}

// left is how long the holders may go on.
func (s *session) left(now instant) time.Duration {
	sent := s.heartbeat.renewedAt() // before the version is read, so that it belongs to this version or an earlier one
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shown >= s.heartbeat.view.latestVersion() {
		s.leaseFrom = sent
	}
	return leaseLeft(s.heartbeat.lease, s.leaseFrom, now)
}

// renewedAt is when the last renewal that succeeded was sent.
func (h *Hold) renewedAt() instant {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaseStart
}

// keep looks at the clocks until the session is over, and then ends all its holds. If the watch is
// silent, it begins another one over a new connection.
func (s *session) keep() {
	lease := s.heartbeat.lease
	for lastHungUp := (instant{}); ; {
		now := s.c.now()
		left := s.left(now)
		if left <= 0 {
			_ = s.heartbeat.lose(ErrLost)
		}
		sent := s.heartbeat.renewedAt()
		if left < leaseLeft(lease, sent, now) && now.observed(sent) > lease/5 && lastHungUp != sent {
			lastHungUp = sent
			s.conn.hangUp()
		}
		select {
		case <-time.After(min(left, protocol.Margin(lease)/2, clocksReadEvery)):
			continue
		case <-s.heartbeat.ctx.Done():
		}
		break
	}
	s.conn.close()
	for _, h := range s.bound() {
		_ = h.lose(ErrLost)
	}
	// A heartbeat that was lost is not released: that would end the holds before those who lost
	// them have stopped.
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.c.holds.Delete(s.heartbeat)
}

// watch shows what others do to the client's locks, until the session is over.
func (s *session) watch() {
	ctx := s.heartbeat.ctx
	for retry := newRetrier(); ctx.Err() == nil; retry.pause(ctx) {
		from, err := s.list(ctx)
		if err != nil {
			continue
		}
		w, err := watchtools.NewRetryWatcherWithContext(ctx, from, s)
		if err != nil {
			continue
		}
		for e := range w.ResultChan() { // until it can't go on from the last version
			if lock, ok := e.Object.(*v1alpha1.DistLock); ok && e.Type != watch.Bookmark {
				s.hasShown(s.judge(lock, e.Type == watch.Deleted))
			}
		}
		w.Stop()
	}
}

// options selects the locks that were last granted to this client.
func (s *session) options(o metav1.ListOptions) metav1.ListOptions {
	o.FieldSelector = fields.OneTermEqualSelector("status.lastClient", s.c.watches.client).String()
	return o
}

// WatchWithContext implements cache.WatcherWithContext.
func (s *session) WatchWithContext(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	return s.conn.locks.Watch(ctx, s.options(o))
}

// list shows the locks as they are, and returns the version from which to watch them.
func (s *session) list(ctx context.Context) (string, error) {
	locks, err := ask(ctx, s.conn, s.heartbeat.lease/5, func(ctx context.Context) (*v1alpha1.DistLockList, error) {
		return s.conn.locks.List(ctx, s.options(metav1.ListOptions{}))
	})
	if err != nil {
		return "", err
	}
	version, err := strconv.ParseInt(locks.ResourceVersion, 10, 64)
	if err != nil {
		return "", err
	}
	listed := sets.New[string]()
	for _, lock := range locks.Items {
		listed.Insert(lock.Name)
		s.judge(&lock, false)
	}
	for _, h := range s.bound() {
		if !listed.Has(h.name) && h.from < version {
			_ = h.lose(ErrLost)
		}
	}
	s.hasShown(version)
	return locks.ResourceVersion, nil
}

// judge ends the hold of a lock, if this version of the lock says so, and returns the version's
// number. gone says that the lock was deleted, or granted to another client. Then its content is that
// of the version before.
func (s *session) judge(lock *v1alpha1.DistLock, gone bool) (version int64) {
	version, err := strconv.ParseInt(lock.ResourceVersion, 10, 64)
	if err != nil {
		return 0 // StateOf says so
	}
	s.mu.Lock()
	h := s.holds[lock.Name]
	s.mu.Unlock()
	if h.Hold != nil && version > h.from {
		why := ErrLost
		if !gone {
			h.view.show(lock)
			why = h.lossShownBy(lock)
		}
		if why != nil {
			_ = h.lose(why)
		}
	}
	return version
}

// hasShown notes up to which version the client's locks were shown, and all holds ended that had to.
func (s *session) hasShown(version int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shown = max(s.shown, version)
}

func (s *session) bound() []boundHold {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.holds))
}
