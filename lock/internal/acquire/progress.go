package acquire

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
)

// This file explains a timeout. A caller must be able to tell a lock that is held from an API server that is down or a
// controller that is missing, but an expired context says none of that. So the steps of a request record what they have last
// observed, and Explain turns that into the error when the request fails. No grant depends on it.
//
// The "blocker" is what the request is known to be waiting for. "Contention" is a delay by other requests or writes that may
// have no single holder to blame.

// MaxResponseTime is how long after contention a timeout is blamed on that, and not on the API server. It
// exceeds the backoff after a conflict.
const MaxResponseTime = 1500 * time.Millisecond

// Progress records why a request has not been granted, so that a timeout reports only what was
// observed. The zero value is ready to use. It is safe for concurrent use.
type Progress struct {
	// OnQueued is called at most once, when the request starts waiting. It may be nil.
	OnQueued func()

	queued    sync.Once
	mu        sync.Mutex
	blocker   error     // a *lockerr.HeldError, or what the controller has yet to do
	failure   error     // of the last API request
	contended time.Time // when other requests last delayed this one
}

// Queued reports that the request is waiting.
func (p *Progress) Queued() {
	if p.OnQueued != nil {
		p.queued.Do(p.OnQueued)
	}
}

// BlockedBy records what the request is waiting for, or nil if that is unknown.
func (p *Progress) BlockedBy(blocker error) {
	if blocker == nil {
		p.unblock(time.Now())
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blocker = blocker
	p.failure = nil
}

// unblock records that the request has had no known blocker since the given time.
func (p *Progress) unblock(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wasContended := errors.Is(p.blocker, lockerr.ErrHeld) || errors.Is(p.blocker, lockerr.ErrBusy)
	if wasContended && since.After(p.contended) {
		p.contended = since
	}
	p.blocker = nil
	p.failure = nil
}

// recordContention records that other writes have delayed the request until the given time.
func (p *Progress) recordContention(until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if until.After(p.contended) {
		p.contended = until
	}
}

// Holder returns the name of the holder that the request is waiting for, or "".
func (p *Progress) Holder() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if held, ok := errors.AsType[*lockerr.HeldError](p.blocker); ok {
		return held.HolderName
	}
	return ""
}

// recordRequest records the result of an API request, unless the caller aborted it.
func (p *Progress) recordRequest(ctx context.Context, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil || apierrors.IsNotFound(err):
		p.failure = nil
	case ctx.Err() == nil:
		p.failure = err
	}
}

// Explain returns the error for a request that has failed with err.
func (p *Progress) Explain(ctx context.Context, b *backend.Backend, name string, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case b.Open.Err() != nil:
		return Closed(name)
	case ctx.Err() == nil, errors.Is(err, lockerr.ErrUnavailable) && errors.Is(err, ctx.Err()), !lockerr.IsContext(err) && !lockerr.IsLoss(err):
		return err
	case p.failure != nil:
		return fmt.Errorf("%w: %w", retry.Classify(p.failure), ctx.Err())
	case errors.Is(ctx.Err(), context.Canceled) && !errors.Is(p.blocker, lockerr.ErrHeld):
		return ctx.Err()
	case p.blocker != nil && (errors.Is(p.blocker, lockerr.ErrHeld) || !b.Requests.Queue.Busy()): // a busy client cannot blame the controller
		return fmt.Errorf("%w: %w", p.blocker, ctx.Err())
	case endOf(ctx).Sub(p.contended) < MaxResponseTime:
		return fmt.Errorf("acquiring DistLock %s: %w: %w", protocol.PrintableName(name), lockerr.ErrBusy, ctx.Err())
	}
	return fmt.Errorf("acquiring DistLock %s: %w: %w", protocol.PrintableName(name), b.Requests.WhyLate(), ctx.Err())
}

// Closed returns the error for a request that Close has canceled.
func Closed(name string) error {
	return fmt.Errorf("acquiring DistLock %s: %w: %w", protocol.PrintableName(name), lockerr.ErrClosed, context.Canceled)
}

// endOf returns when a context that has ended reached its deadline, or else the current time. Its request can have
// waited for its withdrawal since.
func endOf(ctx context.Context) time.Time {
	now := time.Now()
	if deadline, limited := ctx.Deadline(); limited && deadline.Before(now) {
		return deadline
	}
	return now
}
