package lock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ElectionLock runs client-go or controller-runtime leader election on a DistLock, which adds a
// fencing token. Candidates do not queue, but never overtake other waiters. It is safe for
// concurrent use.
//
// RenewDeadline plus RetryPeriod must not exceed 90% of LeaseDuration, which the defaults
// satisfy. The elector uses only the monotonic clock, so after a machine is suspended, two
// leaders can overlap for up to RenewDeadline. [Client.Lead] does not have this limitation.
type ElectionLock struct {
	c        *Client
	view     *view
	name     string
	identity string

	leads atomic.Bool // the elector says so

	mu      sync.Mutex
	token   int64
	lease   time.Duration // 0: it does not hold the lock
	since   instant       // when the write was sent that took the lock
	renewed instant       // when the last renewal that succeeded was sent
	failing bool          // the last renewal failed, or was answered late
}

// errLate: the elector counts from the answer, but the others count from the renewal.
var errLate = errors.New("the answer came too late to rely on it")

var _ resourcelock.Interface = &ElectionLock{}

// ElectionLock returns a candidate for an existing lock. Its identity is the candidate name
// plus a random suffix, so a restarted process gets a new token.
func (c *Client) ElectionLock(name, candidate string) (*ElectionLock, error) {
	if candidate == "" || len(candidate) > 280 {
		return nil, fmt.Errorf("candidate: %d characters: must have 1 to 280", len(candidate))
	}
	if _, err := c.begin(name, nil); err != nil {
		return nil, err
	}
	defer c.work.Done()
	return &ElectionLock{c: c, view: c.view(name), name: name, identity: candidate + "_" + string(uuid.NewUUID())}, nil
}

// Token returns the fencing token of the candidate's current or most recent term.
func (l *ElectionLock) Token() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.token
}

// Get implements resourcelock.Interface, by a live read.
func (l *ElectionLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	ctx, cancel := l.whileValid(ctx)
	defer cancel()
	read, err := l.view.read(ctx, l.c.now())
	if err != nil {
		return nil, nil, err
	}
	record, holders := &resourcelock.LeaderElectionRecord{}, read.lock.Status.Holders
	if len(holders) > 0 {
		record = recordOf(holders[0])
	}
	raw, err := json.Marshal(holders) // it changes with each renewal
	return record, raw, err
}

func recordOf(h v1alpha1.Hold) *resourcelock.LeaderElectionRecord {
	return &resourcelock.LeaderElectionRecord{
		HolderIdentity:       h.Owner,
		LeaseDurationSeconds: int(protocol.Lease(h) / time.Second),
		AcquireTime:          metav1.Time{Time: h.AcquireTime.Time},
		RenewTime:            metav1.Time{Time: h.RenewTime.Time},
	}
}

// Create implements resourcelock.Interface. It fails with ErrNoLock: locks are not
// created on demand.
func (l *ElectionLock) Create(context.Context, resourcelock.LeaderElectionRecord) error {
	return noLock(l.c.namespace, l.name)
}

// Update implements resourcelock.Interface: it acquires, renews or releases. It does not
// release after a renewal that failed: the elector would do so before it tells the leader
// to stop. Then the lock is free when its lease is over.
func (l *ElectionLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	began := l.c.now()
	err := l.update(ctx, record)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.lease > 0 && l.c.now().elapsed(began) > protocol.Margin(l.lease) {
		err = errLate
	}
	l.failing = err != nil
	return err
}

func (l *ElectionLock) update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	ctx, cancel := l.whileValid(ctx)
	defer cancel()
	lock := l.view.latest()
	if lock == nil {
		read, err := l.view.read(ctx, l.c.now())
		if err != nil {
			return err
		}
		lock = read.lock
	}
	sent := l.c.now()
	next, expired, err := l.decide(lock, record, sent)
	if errors.Is(err, protocol.ErrNotHeld) {
		return nil // there is nothing to release
	}
	if err != nil {
		return err
	}
	l.c.finishClaim(ctx, expired)
	stored, err := l.c.holding.Load().store(ctx, lock, next.Status, requestPatience)
	if apierrors.IsNotFound(err) {
		l.view.gone()
	}
	if err != nil {
		return err // the elector reads
	}
	l.view.show(stored)
	l.noteHold(holdOf(stored, l.identity), sent)
	return nil
}

// noteHold notes the hold that a write has stored; nil: none.
func (l *ElectionLock) noteHold(held *v1alpha1.Hold, sent instant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if held == nil {
		l.lease = 0
		return
	}
	if held.FencingToken != l.token {
		l.token, l.since = held.FencingToken, sent
	}
	l.lease, l.renewed = protocol.Lease(*held), sent
}

// whileValid is a context for one request. It ends before the candidate's lease does: an
// elector that gives up sends one more request, to release the lock, before it says that it
// has stopped leading.
func (l *ElectionLock) whileValid(ctx context.Context) (context.Context, context.CancelFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if left := leaseLeft(l.lease, l.renewed, l.c.now()); l.lease > 0 && left > 0 {
		return context.WithTimeout(ctx, left)
	}
	return context.WithTimeout(ctx, requestPatience)
}

// decide returns the lock as a record wants it, and the hold that is removed because it has
// expired.
func (l *ElectionLock) decide(lock *v1alpha1.DistLock, record resourcelock.LeaderElectionRecord, now instant) (next protocol.State, expired *v1alpha1.Hold, err error) {
	s, err := protocol.StateOf(lock)
	if err != nil {
		return s, nil, err
	}
	h, holds := s.Hold(l.identity)
	switch {
	case record.HolderIdentity == "":
		l.mu.Lock()
		defer l.mu.Unlock()
		if holds && l.failing {
			return s, nil, fmt.Errorf("releasing DistLock %s: its leader may not have stopped yet: it is left to its lease", l.name)
		}
		next, err = s.Release(l.identity, h.FencingToken, now.observed(l.since), now.wall)
		return next, nil, err
	case holds:
		next, err = s.Renew(l.identity, h.FencingToken, now.wall)
		return next, nil, err
	case l.leads.Load():
		return s, nil, ErrLost
	}
	seconds := min(max(record.LeaseDurationSeconds, 3), 3600)
	w := protocol.NewWaiter(lock.Spec, l.identity, new(v1alpha1.Exclusive), nil, new(int32(seconds)), l.c.me.podIn(l.c.namespace))
	s, expired = l.view.expireOrOpen(s)
	if next, err = s.Acquire(w, now.wall); err != nil {
		return s, nil, heldError(lock, err)
	}
	return next, expired, nil
}

// RecordEvent implements resourcelock.Interface. The elector says by it when it begins to
// lead, and when it has stopped. An elector that has lost the lock in between goes on leading
// while it tries to renew. It must not be granted the lock again then: it would never know
// that another one has led meanwhile.
func (l *ElectionLock) RecordEvent(event string) { l.leads.Store(event == "became leader") }

// Identity implements resourcelock.Interface.
func (l *ElectionLock) Identity() string { return l.identity }

// Describe implements resourcelock.Interface.
func (l *ElectionLock) Describe() string { return "DistLock " + l.c.namespace + "/" + l.name }
