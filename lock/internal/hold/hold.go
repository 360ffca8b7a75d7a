// Package hold implements the lifecycle that every kind of hold shares.
//
//	held ──End──▶ ended ──Release──▶ released
//
// End is the only way out of held, whether the cause is a loss, a revocation or a release. It cancels
// the contexts, stops renewal and freezes the deadline. A Backing supplies only what differs between
// a lease, a local turn, a multi-lock hold, a quorum and a reentered hold.
package hold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

// A Hold is how the client tells a holder to stop: its contexts end, and Err returns why. Ending a hold is local and
// immediate, whereas releasing it needs the API server and can fail. They are separate steps, so a holder is always told to
// stop before the client frees its lock (rule: the holder stops first).
//
// An "interruption" only asks the holder to stop, and the hold continues. A "dependent" is a function that OnEnd has
// registered, for example to end another hold that rests on this one.

// Backing is what a Hold rests on. Its methods must be safe for concurrent use.
type Backing interface {
	// Remaining returns how long the holder may keep working if no renewal succeeds.
	Remaining() time.Duration
	// Verify returns ErrLost or ErrRevoked if the API server shows that the hold must end.
	Verify(ctx context.Context) error
	// Release frees an ended hold and returns when ctx ends at the latest. It returns ErrNotHeld if
	// the hold was gone. It is never called concurrently, and is called again only after other errors.
	Release(ctx context.Context) error
	// Parts returns the holds that this one is composed of.
	Parts() []*Hold
}

// Explainer is a Backing that can know why it was not renewed.
type Explainer interface {
	// WhyExpired returns an error that matches ErrLost. It is called when nothing remains of the lease.
	WhyExpired() error
}

// Grant describes a hold. It is immutable.
type Grant struct {
	Name, Owner, Slot string
	Token             int64
	// Once is the run-once work, if any.
	Once string
	// Domain identifies where Name is unique: a namespace of a cluster, or a quorum.
	Domain string
}

type state int

const (
	held state = iota
	ended
	released
)

// Hold is one acquisition. It is safe for concurrent use.
type Hold struct {
	Grant
	backing Backing
	now     func() clock.Instant
	outer   *Hold // the hold whose context acquired this one, or nil

	lifetime, work context.Context // see Lifetime and Context
	end, interrupt context.CancelCauseFunc
	lost           chan struct{}
	releasing      chan struct{} // held during a release

	reliance    context.Context // see Reliance
	endReliance context.CancelFunc
	lastPromise atomic.Pointer[time.Time] // set by LimitValidity

	succeeded, recorded atomic.Bool // the run-once work

	mu         sync.Mutex
	state      state
	frozen     deadline // set by End
	dependents []*func(error)
	foundGone  error // set if the release found that the hold had already ended
}

// New returns a held Hold whose context inherits the values of ctx.
func New(ctx context.Context, grant Grant, backing Backing, now func() clock.Instant) *Hold {
	h := &Hold{Grant: grant, backing: backing, now: now, outer: innermost(ctx), lost: make(chan struct{}), releasing: make(chan struct{}, 1)}
	h.lifetime, h.end = context.WithCancelCause(h.enclose(context.WithoutCancel(ctx)))
	h.work, h.interrupt = context.WithCancelCause(h.lifetime)
	h.reliance, h.endReliance = context.WithCancel(context.WithoutCancel(ctx))
	return h
}

// Lifetime is canceled when the hold ends.
func (h *Hold) Lifetime() context.Context { return h.lifetime }

// Context is canceled when the hold ends or is interrupted.
func (h *Hold) Context() context.Context { return h.work }

// Reliance is canceled when the hold is lost or released. Unlike Lifetime, it outlasts a revocation, after which the
// holder has the rest of its lease to stop.
func (h *Hold) Reliance() context.Context { return h.reliance }

// Lost is closed when the hold ends for any reason except a release.
func (h *Hold) Lost() <-chan struct{} { return h.lost }

// Active reports whether End has not been called. Unlike Err, it does not check the clocks.
func (h *Hold) Active() bool { return h.lifetime.Err() == nil }

// Interrupt asks the holder to stop, while renewal continues.
func (h *Hold) Interrupt(cause error) { h.interrupt(h.named(cause)) }

// End ends the hold and its dependents, and returns the cause of the first call.
func (h *Hold) End(cause error) error {
	limit := deadline{at: h.now(), until: time.Now()}
	limit.remaining = h.Remaining()
	if !keepsLease(cause) {
		limit.remaining = min(limit.remaining, 0)
		defer h.endReliance()
	}
	limit.until = limit.until.Add(limit.remaining)
	for _, notify := range h.transition(h.named(cause), limit) {
		(*notify)(context.Cause(h.lifetime))
	}
	return context.Cause(h.lifetime)
}

// transition returns the dependents to notify. After the first call, it can only shorten the deadline.
func (h *Hold) transition(cause error, limit deadline) (dependents []*func(error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state != held {
		if !keepsLease(cause) && h.frozen.left(limit.at) > 0 {
			h.frozen = limit
		}
		return nil
	}
	h.state = ended
	h.frozen = limit
	h.end(cause)
	if lockerr.IsLoss(cause) {
		close(h.lost)
	}
	dependents = h.dependents
	h.dependents = nil
	return dependents
}

// OnEnd calls f synchronously when the hold ends, or now if it has ended. f must not block.
func (h *Hold) OnEnd(f func(cause error)) (stop func()) {
	h.mu.Lock()
	active := h.state == held
	if active {
		h.dependents = append(h.dependents, &f)
	}
	h.mu.Unlock()
	if !active {
		f(context.Cause(h.lifetime))
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.dependents = slices.DeleteFunc(h.dependents, func(other *func(error)) bool { return other == &f })
	}
}

// EndWith ends h when other ends, with the same cause.
func (h *Hold) EndWith(other *Hold) (stop func()) {
	return other.OnEnd(func(cause error) { _ = h.End(cause) })
}

// Err returns why the hold has ended, or nil. It ends a hold whose lease has run out.
func (h *Hold) Err() error {
	if !h.Active() || h.Remaining() > 0 {
		return context.Cause(h.lifetime)
	}
	if e, ok := h.backing.(Explainer); ok {
		return h.End(e.WhyExpired())
	}
	return h.End(lockerr.ErrLost)
}

// Check is Err after a live read.
func (h *Hold) Check(ctx context.Context) error {
	if err := h.Err(); err != nil {
		return err
	}
	err := h.backing.Verify(ctx)
	if lockerr.IsLoss(err) {
		return h.End(err)
	}
	return cmp.Or(h.Err(), err)
}

// endError is the cause of a hold's end. It names the lock where the end originated.
type endError struct {
	lock  string
	cause error
}

func (e *endError) Error() string {
	return fmt.Sprintf("DistLock %s: %v", protocol.PrintableName(e.lock), e.cause)
}

func (e *endError) Unwrap() error { return e.cause }

func (h *Hold) named(cause error) error {
	if _, ok := errors.AsType[*endError](cause); ok {
		return cause
	}
	return &endError{h.Name, cause}
}
