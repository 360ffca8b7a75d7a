// Package watches notifies waiting requests of changes to their locks.
//
// All waiters for a lock share a watch, because the API server evaluates each change once per watch.
// Exclusive waiters see only grants to this client. Shared waiters see every change, because they can
// be granted together with others. Beyond transport.MaxWatches, waiters share namespace-wide watches.
package watches

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file hands out subscriptions. A request subscribes after it has created its claim, and learns of its grant without
// waiting for its next poll (rule: progress). A "topic" is what one watch selects: a lock, or all locks, and a mode. A
// "stream" is the watch for a topic, which starts with its first subscriber and stops with its last.
//
// A subscription does not skip a version for a slow subscriber. Its channel is closed instead, and the subscriber reads the
// lock and subscribes again.

// Pool has the watches of one client. It is safe for concurrent use.
type Pool struct {
	conn          *transport.Conn
	lifetime      context.Context
	spawn         func(func())
	client        string
	disruptions   atomic.Int64
	wideForbidden atomic.Bool // RBAC does not allow namespace-wide watches

	mu      sync.Mutex
	streams map[topic]*stream
}

type topic struct {
	lock string // empty for all locks
	mode v1alpha1.Mode
}

// Subscription is one request's share of a watch. A nil Subscription delivers nothing.
type Subscription struct {
	stream   *stream
	lock     string
	owner    string // empty to receive every change
	versions chan *v1alpha1.DistLock
	closed   bool
	complete bool
}

// NewPool returns a Pool for the client named in status.lastClient. spawn starts its goroutines.
func NewPool(lifetime context.Context, conn *transport.Conn, spawn func(func()), client string) *Pool {
	return &Pool{conn: conn, lifetime: lifetime, spawn: spawn, client: client, streams: map[topic]*stream{}}
}

// RecordDisruption records an event after which the client's claims might have been deleted.
func (p *Pool) RecordDisruption() { p.disruptions.Add(1) }

// Disruptions counts the calls to RecordDisruption.
func (p *Pool) Disruptions() int64 { return p.disruptions.Load() }

// Full reports whether another lock would need a namespace-wide watch.
func (p *Pool) Full() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.streams) >= transport.MaxWatches
}

// HasWaiter reports whether an Exclusive request that does not hold this version of a lock is watching it.
func (p *Pool) HasWaiter(lock *v1alpha1.DistLock) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.streams[topic{lock.Name, v1alpha1.Exclusive}]; s != nil {
		for sub := range s.subscribers {
			if !sub.closed && view.HoldOf(lock, sub.owner) == nil {
				return true
			}
		}
	}
	return false
}

// Subscribe returns once a watch for the waiter is established. The caller must close the result.
func (p *Pool) Subscribe(ctx context.Context, lock string, w v1alpha1.Waiter) (*Subscription, error) {
	sub := &Subscription{lock: lock, versions: make(chan *v1alpha1.DistLock, 16)}
	if w.Mode == v1alpha1.Exclusive {
		sub.owner = w.Owner
	}
	p.join(topic{lock, w.Mode}, sub) //nolint:contextcheck // the watch outlives its first subscriber
	var err error
	select {
	case <-sub.stream.started:
		err = sub.stream.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil {
		return sub, nil
	}
	sub.Close()
	lacksPermission := apierrors.IsForbidden(err) && !errors.Is(err, lockerr.ErrUnavailable)
	if sub.stream.topic.lock == "" && lacksPermission {
		p.wideForbidden.Store(true)
		return p.Subscribe(ctx, lock, w)
	}
	return nil, fmt.Errorf("watching DistLock %s: %w", protocol.PrintableName(lock), err)
}

func (p *Pool) join(t topic, sub *Subscription) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams[t] == nil && len(p.streams) >= transport.MaxWatches && !p.wideForbidden.Load() {
		t.lock = ""
	}
	s := p.streams[t]
	if s == nil {
		ctx, stop := context.WithCancel(p.lifetime)
		s = &stream{pool: p, topic: t, stop: stop, started: make(chan struct{}), subscribers: sets.New[*Subscription](), resume: make(chan string, 1)}
		p.streams[t] = s
		p.spawn(func() { s.run(ctx) })
	}
	s.subscribers.Insert(sub)
	sub.stream = s
	switch {
	case t.lock == "": // newest can be of another lock
	case s.newest == nil:
		sub.complete = true
	case sub.owner == "":
		sub.versions <- s.newest
		sub.complete = true
	default:
		sub.complete = s.newest.Status.LastGranted != sub.owner
	}
}

// Pause suspends the Exclusive watch of a lock while the client releases it to another client, which
// does not concern the subscribers. After resume or the timeout, the watch continues from v's version.
func (p *Pool) Pause(v *view.View, timeout time.Duration) (resume func()) {
	seen := v.Latest()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.streams[topic{v.Name, v1alpha1.Exclusive}]
	ownClientIsNext := seen != nil && len(seen.Status.Queue) > 0 && seen.Status.Queue[0].Client == p.client
	if s == nil || s.pause == nil || ownClientIsNext {
		return func() {}
	}
	s.pause()
	s.pause = nil
	restart := sync.OnceFunc(func() {
		latest := v.Latest()
		if latest == nil { // the lock was deleted
			s.stop()
			return
		}
		s.deliver(latest, false)
		s.resume <- latest.ResourceVersion
	})
	timer := time.AfterFunc(timeout, restart)
	return func() {
		timer.Stop()
		restart()
	}
}

// Versions delivers versions of the lock. It is closed when the subscriber might have missed one.
func (sub *Subscription) Versions() <-chan *v1alpha1.DistLock {
	if sub == nil {
		return nil
	}
	return sub.versions
}

// Complete reports whether the subscription delivers the waiter's grant even if that was stored before
// Subscribe. A Shared subscription then begins with a version from before Subscribe returned, and omits no later one.
// Otherwise, the waiter must read the lock once.
func (sub *Subscription) Complete() bool { return sub != nil && sub.complete }

// Close ends the subscription, and the watch if it has no other subscribers. It is idempotent.
func (sub *Subscription) Close() {
	if sub == nil {
		return
	}
	s := sub.stream
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	sub.endLocked()
	if s.subscribers.Delete(sub).Len() == 0 {
		s.retireLocked()
		s.stop()
	}
}

func (sub *Subscription) endLocked() {
	if !sub.closed {
		sub.closed = true
		close(sub.versions)
	}
}
