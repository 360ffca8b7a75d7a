// Package quorum holds a lock in a majority of clusters.
package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file acquires a quorum lock, which stays available while a minority of its clusters is down. Each cluster, or
// "member", has an ordinary lock of the same name. Any two majorities intersect, so only one client can have an Exclusive
// hold in a majority (rule: exclusion).
//
// Clients that queued in every cluster could each be granted a minority, and wait for each other forever. So a request waits
// in the queue of only one cluster, and then tries all others without waiting, in a "round" (see round.go). If that yields no
// majority, it releases what it has, and waits again. majority.go keeps the hold afterwards.

// memberTimeout is how long an unresponsive cluster can delay the others.
const memberTimeout = retry.RequestTimeout / 2

// Members has one client per cluster.
type Members []*backend.Backend

func (m Members) majority() int { return protocol.Majority(len(m)) }

func (m Members) domain() string {
	domains := make([]string, len(m))
	for i, b := range m {
		domains[i] = b.Domain
	}
	slices.Sort(domains)
	return strings.Join(domains, ",")
}

// inCluster adds a member's address to its error.
func (m Members) inCluster(member int, err error) error {
	return fmt.Errorf("cluster %s: %w", m[member].REST.Host, err)
}

// HandOut is backend.Backend.HandOut for all open members, which must be a majority.
func (m Members) HandOut(h *hold.Hold) error {
	open := 0
	for _, b := range m {
		if b.HandOut(h) == nil {
			open++
		}
	}
	if open < m.majority() {
		return lockerr.ErrClosed
	}
	return nil
}

// Protect is backend.Backend.Protect for all open members, which must be a majority.
func (m Members) Protect(h *hold.Hold) (done func(), _ error) {
	var protected []func()
	for _, b := range m {
		if done, err := b.Protect(h); err == nil {
			protected = append(protected, done)
		}
	}
	done = func() {
		for _, f := range protected {
			f()
		}
	}
	if len(protected) < m.majority() {
		done()
		return nil, lockerr.ErrClosed
	}
	return done, nil
}

// Acquire waits until it holds the lock in a majority.
func (m Members) Acquire(ctx context.Context, name string, o acquire.Options, p *acquire.Progress) (*hold.Hold, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	for _, outer := range hold.Enclosing(ctx) {
		if outer.Name != name || outer.Domain != m.domain() {
			continue
		}
		if o.Reentrant {
			return outer.Reenter(ctx), nil
		}
		return nil, lockerr.Nested(name, outer.Token)
	}
	if o.Wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Wait)
		defer cancel()
	}
	r := &request{members: m, name: name, lease: cmp.Or(o.Lease, v1alpha1.DefaultLeaseSeconds*time.Second), onQueued: p.Queued, attribution: o.Attribution}
	return r.acquire(ctx)
}

// request is one acquisition across all clusters.
type request struct {
	members  Members
	name     string
	lease    time.Duration
	onQueued func()

	attribution v1alpha1.Attribution

	// Only acquire's goroutine uses these.
	queued           bool      // from then on, the request waits through outages
	held             error     // the last observation of another holder
	grantedAfterWait time.Time // when the request last reached the head of a queue
}

// result is the outcome of a request in one cluster.
type result struct {
	member int
	lease  *lease.Lease
	err    error
	waited bool // for another holder
}

// acquire waits in one cluster's queue, and then tries the others. All clients start with the first
// responsive cluster, so a client that has just released the lock queues behind the waiters.
func (r *request) acquire(ctx context.Context) (*hold.Hold, error) {
	errs, loop := make([]error, len(r.members)), retry.NewLoop()
	for at := 0; ; {
		won := r.waitAt(ctx, at)
		errs[at] = won.err
		if won.err == nil {
			if won.waited {
				r.grantedAfterWait = time.Now()
			}
			var h *hold.Hold
			h, errs = r.tryAll(ctx, won)
			if h != nil {
				return h, nil
			}
			loop.Sleep(ctx) // the jitter breaks ties between clients that each have a minority
		}
		var err error
		if at, err = r.nextMember(ctx, errs); err != nil {
			return nil, err
		}
		if at < 0 {
			loop.Sleep(ctx)
			clear(errs)
			at = 0
		}
	}
}

// acquireAt requests the lock in one cluster. The hold joins no session, which could end it late.
func (r *request) acquireAt(ctx context.Context, member int, noWait bool) result {
	o := acquire.Options{Mode: new(v1alpha1.Exclusive), Lease: r.lease, NoWait: noWait}
	o.Attribution = r.attribution
	res := result{member: member}
	progress := &acquire.Progress{OnQueued: func() {
		res.waited = true
		r.onQueued()
	}}
	res.lease, res.err = acquire.One(ctx, r.members[member], r.name, o, progress)
	return res
}

// nextMember returns the cluster to wait in: the first where the lock is held, or else the first that
// has not failed, or -1. It returns an error if the request must end.
func (r *request) nextMember(ctx context.Context, errs []error) (int, error) {
	held, untried, failed, permanent := -1, -1, []error(nil), 0
	for i, err := range slices.Backward(errs) {
		switch {
		case err == nil:
			untried = i
		case errors.Is(err, lockerr.ErrNested):
			return 0, r.members.inCluster(i, err)
		case errors.Is(err, lockerr.ErrHeld):
			held = i
			r.held = r.members.inCluster(i, err)
			r.queued = true
		default:
			failed = append(failed, r.members.inCluster(i, err))
			if !isTransient(err) {
				permanent++
			}
		}
	}
	tolerated := len(errs) - r.members.majority()
	if len(failed) > tolerated && held < 0 { // the holder has probably lost its majority too
		r.held = nil
	}
	noMajorityAtStart := !r.queued && len(failed) > tolerated
	switch {
	case ctx.Err() != nil:
		return 0, r.explain(ctx, failed)
	case permanent > tolerated || noMajorityAtStart:
		return 0, fmt.Errorf("acquiring DistLock %s failed in %d of %d clusters: %w", protocol.PrintableName(r.name), len(failed), len(errs), errors.Join(failed...))
	case held >= 0:
		return held, nil
	}
	return untried, nil
}

func isTransient(err error) bool {
	return !errors.Is(err, lockerr.ErrClosed) && !retry.Rejected(err) && (errors.Is(err, lockerr.ErrUnavailable) || lockerr.IsContext(err) || lockerr.IsLoss(err))
}

// explain returns the error for a request whose context has ended.
func (r *request) explain(ctx context.Context, failed []error) error {
	switch {
	case errors.Is(r.held, ctx.Err()):
		return r.held
	case r.held != nil:
		return fmt.Errorf("%w: %w", r.held, ctx.Err())
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	if time.Since(r.grantedAfterWait) < acquire.MaxResponseTime {
		return fmt.Errorf("acquiring DistLock %s: %w: %w", protocol.PrintableName(r.name), lockerr.ErrBusy, ctx.Err())
	}
	return fmt.Errorf("DistLock %s: %w in a majority of the clusters: %w", protocol.PrintableName(r.name), lockerr.ErrUnavailable, errors.Join(append(failed, ctx.Err())...))
}

// waitAt waits in one cluster's queue. It leaves if that cluster is unresponsive, and also, without an
// error, if the lock is free in a majority of the others.
func (r *request) waitAt(ctx context.Context, at int) result {
	waiting, leave := context.WithCancel(ctx)
	defer leave()
	granted := make(chan result, 1)
	go func() { granted <- r.acquireAt(waiting, at, false) }()
	interval := min(r.lease, v1alpha1.DefaultLeaseSeconds*time.Second) / 4
	for next := memberTimeout / 10; ; next = wait.Jitter(interval, 0.3) {
		select {
		case res := <-granted:
			return res
		case <-time.After(next):
		}
		v := r.members[at].View(r.name)
		if v.IsMoving() { // the other clusters are then free only between two holders
			r.queued = true
			continue
		}
		responsive, freeElsewhere := r.probe(ctx, at)
		worthWaiting := responsive && (!freeElsewhere || v.IsMoving())
		if ctx.Err() != nil || worthWaiting {
			r.queued = r.queued || responsive
			continue
		}
		go func() { (<-granted).discard(ctx) }()
		if !responsive {
			return result{member: at, err: lockerr.ErrNoResponse}
		}
		return result{}
	}
}

func (res result) discard(ctx context.Context) {
	if res.lease != nil {
		_ = res.lease.Hold.Release(context.WithoutCancel(ctx))
	}
}

// probe reads the lock in all clusters, which also starts measuring the leases of dead holders.
func (r *request) probe(ctx context.Context, at int) (responsive, freeElsewhere bool) {
	ctx, cancel := context.WithTimeout(transport.Urgent(ctx), memberTimeout)
	defer cancel()
	var reads sync.WaitGroup
	var free atomic.Int32
	for i, b := range r.members {
		reads.Go(func() {
			v := b.View(r.name)
			read, err := v.Read(ctx, b.Now())
			if i == at {
				responsive = err == nil
			} else if err == nil && isFree(v, read.Lock) {
				free.Add(1)
			}
		})
	}
	reads.Wait()
	return responsive, int(free.Load()) >= r.members.majority()
}

func isFree(v *view.View, lock *v1alpha1.DistLock) bool {
	before, err := protocol.StateOf(lock)
	s, _ := v.ExpireOrOpen(before)
	return err == nil && len(s.Status.Holders) == 0 && len(s.Status.Queue) == 0 && s.Status.ClosedSeconds == 0
}
