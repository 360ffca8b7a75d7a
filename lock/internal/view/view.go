// Package view tracks what a client has observed of a lock, and when.
package view

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// A client receives a lock from reads, writes and watches, and each response has one "version" of it. Responses arrive out of
// order, so the View keeps the version with the greatest resourceVersion. Requests decide from that version instead of each
// reading the lock. An outdated version cannot cause a wrong grant, because a write that is based on it conflicts (rule: one
// way to write).
//
// The View also records when it first saw each hold and each renewal. expiry.go depends on those times for safety. batch.go
// combines the client's writes, and the remaining files only decide when and by which route a write is sent.

// View is shared by all requests for one lock, so one read serves them all. It is safe for
// concurrent use.
type View struct {
	// Name is the lock's name.
	Name string
	// Unattended is set when no controller has refilled the stored queue in time. Observing a queue clears it.
	Unattended atomic.Bool

	client   string // as in status.lastClient
	conn     *transport.Conn
	now      func() clock.Instant
	reading  chan struct{} // held during a read
	lastRead atomic.Pointer[Snapshot]
	stale    atomic.Pointer[v1alpha1.DistLock] // the version that the last failed write was based on
	batcher  batcher

	mu        sync.Mutex
	lock      *v1alpha1.DistLock
	version   int64
	observed  clock.Instant // when version was first observed
	holds     map[string]protocol.ObservedHold[clock.Instant]
	cooldown  protocol.ObservedCooldown[clock.Instant]
	pace      pace
	grants    grants
	longHolds longHoldDetector
	route     route
	moved     time.Time            // when a handover was last observed
	rivals    map[string]time.Time // when each other client was last seen
	responded time.Time            // when any version was last observed
	owners    []ownHold            // of this client's holds
	released  time.Time            // when one of them last ended
}

// Snapshot is a lock as the API server had it at some time after Sent.
type Snapshot struct {
	Lock *v1alpha1.DistLock
	Sent clock.Instant
}

// New returns a View that has observed nothing.
func New(conn *transport.Conn, name, client string, now func() clock.Instant) *View {
	return &View{Name: name, client: client, conn: conn, now: now, rivals: map[string]time.Time{}, reading: make(chan struct{}, 1)}
}

// Latest returns the newest observed version, or nil if the lock is unknown or deleted.
func (v *View) Latest() *v1alpha1.DistLock {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.lock
}

// Recent returns the newest version if it was first observed within maxAge, or else nil.
func (v *View) Recent(maxAge time.Duration) *v1alpha1.DistLock {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.now().Elapsed(v.observed) > maxAge {
		return nil
	}
	return v.lock
}

// Confirmed is Recent, but also counts a read that has found no change.
func (v *View) Confirmed(maxAge time.Duration) *v1alpha1.DistLock {
	if time.Since(v.lastResponse()) > maxAge {
		return nil
	}
	return v.Latest()
}

// lastResponse returns when the client last received the lock, or the zero time.
func (v *View) lastResponse() time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.responded
}

// Version returns the newest observed resourceVersion.
func (v *View) Version() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.version
}

// LastRead returns the last successful live read, or nil.
func (v *View) LastRead() *Snapshot { return v.lastRead.Load() }

// MinPollInterval returns how old a version of a busy lock may be that serves a poll. A read costs time for each holder,
// so the polls of many clients would crowd out the writes.
func (v *View) MinPollInterval() time.Duration {
	const perHolderAndClient = 3 * time.Millisecond
	v.mu.Lock()
	defer v.mu.Unlock()
	return min(time.Duration(len(v.holds)*(1+len(v.rivals)))*perHolderAndClient, busyMemory/2)
}

// HasDone reports whether the newest version records run-once work.
func (v *View) HasDone(work string) bool {
	lock := v.Latest()
	return lock != nil && protocol.State{Status: lock.Status}.HasDone(work)
}

// Observe records a version that was read, watched or written. It must not be modified afterwards.
func (v *View) Observe(l *v1alpha1.DistLock) { v.observe(l, 0) }

// observe is Observe. For a live read, known is the Version from before the request, and otherwise zero. A read
// that returns less shows that etcd was restored, so it replaces what was observed before.
func (v *View) observe(l *v1alpha1.DistLock, known int64) {
	version, err := protocol.ParseVersion(l.ResourceVersion)
	if err != nil {
		return // protocol.StateOf reports it
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.responded = time.Now()
	if version < known && v.version == known {
		v.version = 0
		v.holds = nil
		v.cooldown = protocol.ObservedCooldown[clock.Instant]{}
	}
	if version >= v.version {
		v.longHolds.observe(l.Status, time.Now())
	}
	if version <= v.version {
		return
	}
	now := v.now()
	holds := make(map[string]protocol.ObservedHold[clock.Instant], len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		holds[h.Owner] = v.holds[h.Owner].Observe(h, now)
	}
	if len(l.Status.Queue) > 0 {
		v.Unattended.Store(false)
	}
	if l.Status.LastClient != v.client && looksBusy(l.Status, time.Now()) {
		v.route = v.route.afterBusy(time.Now())
	}
	v.observePaceLocked(l, now.Observed(v.observed))
	v.cooldown = v.cooldown.Observe(l.Status, now)
	v.lock = l
	v.version = version
	v.holds = holds
	v.observed = now
	v.forgetEndedOwnersLocked()
}

// ObserveMissing records that the lock does not exist. known is the Version from before the request
// that showed it: a version observed since then can be that of a newly created lock.
func (v *View) ObserveMissing(known int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.version == known {
		v.lock = nil
		v.holds = nil
	}
}

// Read returns the result of a live read sent after the given instant, possibly by another request.
func (v *View) Read(ctx context.Context, after clock.Instant) (*Snapshot, error) {
	select {
	case v.reading <- struct{}{}:
		defer func() { <-v.reading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// Another request may have read the lock while this one was waiting.
	if last, newest := v.LastRead(), v.Latest(); newest != nil && last != nil && last.Sent.Mono > after.Mono {
		return &Snapshot{Lock: newest, Sent: last.Sent}, nil
	}
	read, err := v.fetch(ctx, v.conn, retry.RequestTimeout)
	if err != nil {
		return nil, fmt.Errorf("reading DistLock %s: %w", protocol.PrintableName(v.Name), err)
	}
	return read, nil
}

// fetch reads the lock without waiting for other reads.
func (v *View) fetch(ctx context.Context, conn *transport.Conn, timeout time.Duration) (*Snapshot, error) {
	sent, known, stale := v.now(), v.Version(), v.stale.Load()
	lock, err := conn.GetLock(ctx, v.Name, timeout)
	if apierrors.IsNotFound(err) {
		v.ObserveMissing(known)
	}
	if err != nil {
		return nil, err
	}
	v.observe(lock, known)
	v.stale.CompareAndSwap(stale, nil)
	read := &Snapshot{Lock: lock, Sent: sent}
	v.lastRead.Store(read)
	return read, nil
}

// Write replaces the status of a version at once, and records the result.
func (v *View) Write(ctx context.Context, conn *transport.Conn, lock *v1alpha1.DistLock, status v1alpha1.DistLockStatus, timeout time.Duration) (*v1alpha1.DistLock, error) {
	stored, err := conn.UpdateStatus(ctx, lock, status, timeout)
	switch {
	case err == nil:
		v.Observe(stored)
	case !apierrors.IsTooManyRequests(err): // a throttled write changes nothing
		v.stale.Store(lock)
	}
	return stored, err
}

// IsStale reports whether a version, which may be nil, must be reread before a write, because one has failed.
func (v *View) IsStale(lock *v1alpha1.DistLock) bool {
	stale := v.stale.Load()
	failed := lock != nil && stale != nil && lock.ResourceVersion == stale.ResourceVersion
	return lock == nil || failed
}

// IsOlder reports whether version a precedes b. It is false if either has no integer resourceVersion.
func IsOlder(a, b metav1.Object) bool {
	first, errA := protocol.ParseVersion(a.GetResourceVersion())
	second, errB := protocol.ParseVersion(b.GetResourceVersion())
	return errA == nil && errB == nil && first < second
}

// HoldOf returns an owner's hold, or nil.
func HoldOf(lock *v1alpha1.DistLock, owner string) *v1alpha1.Hold {
	if h, ok := (protocol.State{Status: lock.Status}).Hold(owner); ok {
		return &h
	}
	return nil
}

// LossOf returns ErrLost or ErrRevoked if a version of a lock shows that a hold must end.
func LossOf(lock *v1alpha1.DistLock, owner string, token int64) error {
	switch stored := HoldOf(lock, owner); {
	case stored == nil || stored.FencingToken != token:
		return lockerr.ErrLost
	case stored.RevokeTime != nil:
		return lockerr.ErrRevoked
	}
	return nil
}

// Verify is LossOf for a live read. After any other error, the state of the hold is unknown.
func (v *View) Verify(ctx context.Context, owner string, token int64) error {
	lock, err := v.conn.GetLock(ctx, v.Name, retry.RequestTimeout) // not Read, which serializes callers
	if apierrors.IsNotFound(err) {
		return lockerr.ErrLost
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("%w: %w", v.conn.WhyLate(), ctx.Err())
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s: %w", protocol.PrintableName(v.Name), retry.Classify(err))
	}
	v.Observe(lock)
	return LossOf(lock, owner, token)
}
