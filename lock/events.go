package lock

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// EventKind identifies an [Event]. Its values are suitable as metric labels.
type EventKind string

// Every acquisition with valid arguments reports EventAcquired or EventAcquireFailed. A hold then
// reports exactly one of EventReleased and EventLost.
const (
	EventWaiting       EventKind = "waiting" // the lock is held, and the request starts waiting
	EventAcquired      EventKind = "acquired"
	EventAcquireFailed EventKind = "acquire_failed"
	EventRenewalFailed EventKind = "renewal_failed" // the client retries until the lease ends
	EventLost          EventKind = "lost"           // includes revocations
	EventReleased      EventKind = "released"
)

// Event describes a step in the life of a request or hold.
type Event struct {
	Kind EventKind
	// Lock is the lock name. Per-key names are unbounded, so do not use them as metric labels.
	Lock string
	// Hold is set for EventAcquired, EventLost and EventReleased.
	Hold *Hold
	// Duration is the wait time for EventAcquired and EventAcquireFailed, and the hold time for
	// EventLost and EventReleased.
	Duration time.Duration
	// Err is the cause of a failure or loss.
	Err error
}

// OnEvent adds a hook for metrics or tracing. ctx has the values of the acquiring context. f can be
// called concurrently and must not block. If it panics, the panic is logged and the lock is unaffected.
// A [Quorum] reports its acquisitions and holds to its first Client.
func OnEvent(f func(ctx context.Context, e Event)) ClientOption {
	return func(c *Client) {
		if f != nil {
			c.observers = append(c.observers, f)
		}
	}
}

// Logger logs losses as errors, failed renewals and outages as warnings, waits at the info level, and
// other events at the debug level. By default, the Client logs nothing.
func Logger(logger *slog.Logger) ClientOption { return func(c *Client) { c.config.Log = logger } }

var discard = slog.New(slog.DiscardHandler)

// observe reports the events of one acquisition and of its hold.
func (c *Client) observe(ctx context.Context, name string, obtain func(*acquire.Progress) (*hold.Hold, error)) (*Hold, error) {
	began := time.Now()
	progress := &acquire.Progress{}
	progress.OnQueued = func() { c.emit(ctx, Event{Kind: EventWaiting, Lock: name}, holderAttribute(progress.Holder())) }
	granted, err := obtain(progress)
	if err = exported(err); err != nil {
		c.emit(ctx, Event{Kind: EventAcquireFailed, Lock: name, Duration: time.Since(began), Err: err})
		return nil, err
	}
	h := &Hold{hold: granted}
	if len(c.observers) > 0 || c.config.Log != discard {
		h.reporter = &endReporter{client: c, acquired: time.Now()}
		c.emit(ctx, Event{Kind: EventAcquired, Lock: name, Hold: h, Duration: time.Since(began)})
		granted.OnEnd(func(cause error) {
			if !errors.Is(cause, hold.ErrReleased) { // the releasing call reports that
				c.backend.Go(h.reportEnd) // a hook must not delay stopping other holders
			}
		})
	}
	return h, nil
}

type endReporter struct {
	client   *Client
	acquired time.Time
	reported atomic.Bool
}

// reportEnd reports the end of a hold once.
//
//nolint:contextcheck,nolintlint // contextcheck reads this for the callers: the event has the acquiring context
func (h *Hold) reportEnd() {
	r := h.reporter
	if r == nil || r.reported.Swap(true) {
		return
	}
	e := Event{Kind: EventReleased, Lock: h.Name(), Hold: h, Duration: time.Since(r.acquired), Err: h.hold.Loss()}
	if e.Err != nil {
		e.Kind = EventLost
	}
	r.client.emit(h.Context(), e)
}

func (c *Client) renewalFailed(h *hold.Hold, err error) {
	c.emit(h.Context(), Event{Kind: EventRenewalFailed, Lock: h.Name, Err: err})
}

func (c *Client) emit(ctx context.Context, e Event, extra ...slog.Attr) {
	ctx = context.WithoutCancel(ctx)
	if level, message := e.logLine(); c.config.Log.Enabled(ctx, level) {
		c.config.Log.LogAttrs(ctx, level, message, append(e.attributes(c.config.Namespace), extra...)...)
	}
	for _, f := range c.observers {
		c.callHook(ctx, f, e)
	}
}

func (c *Client) callHook(ctx context.Context, f func(context.Context, Event), e Event) {
	defer func() {
		if value := recover(); value != nil {
			c.config.Log.ErrorContext(ctx, "OnEvent hook panicked", "lock", protocol.PrintableName(e.Lock), "panic", value)
		}
	}()
	f(ctx, e)
}

func (e Event) logLine() (slog.Level, string) {
	switch e.Kind {
	case EventWaiting:
		return slog.LevelInfo, "Waiting for lock"
	case EventAcquired:
		return slog.LevelDebug, "Acquired lock"
	case EventRenewalFailed:
		return slog.LevelWarn, "Failed to renew lock"
	case EventLost:
		return slog.LevelError, "Lost lock"
	case EventReleased:
		return slog.LevelDebug, "Released lock"
	case EventAcquireFailed:
		if errors.Is(e.Err, ErrBusy) {
			return slog.LevelInfo, "Did not acquire lock"
		}
		if errors.Is(e.Err, ErrUnavailable) {
			return slog.LevelWarn, "Failed to acquire lock"
		}
	}
	return slog.LevelDebug, "Did not acquire lock"
}

func (e Event) attributes(namespace string) []slog.Attr {
	attrs := []slog.Attr{slog.String("namespace", namespace), slog.String("lock", protocol.PrintableName(e.Lock))}
	if key, encoded := protocol.OriginalKey(e.Lock); encoded {
		attrs = append(attrs[:1], slog.String("lock", protocol.ParentOf(e.Lock)), slog.String("key", key))
	}
	if e.Hold != nil {
		attrs = append(attrs, slog.Int64("token", e.Hold.Token()))
	}
	if e.Duration > 0 {
		attrs = append(attrs, slog.Duration("duration", e.Duration))
	}
	if e.Err != nil {
		attrs = append(attrs, slog.Any("err", e.Err))
	}
	return attrs
}

// holderAttribute returns the empty attribute, which handlers ignore, if the holder is unknown.
func holderAttribute(name string) slog.Attr {
	if name == "" {
		return slog.Attr{}
	}
	return slog.String("holder", name)
}
