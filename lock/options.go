package lock

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Option configures an acquisition.
type Option func(*options) error

type options struct {
	wait    time.Duration // 0: as long as the context lives
	lease   time.Duration // 0: the lock's own
	mode    *v1alpha1.Mode
	permits *int32
	ahead   *int32         // seconds
	once    string         // the work that is done only once
	onWait  *func(Waiting) // a pointer keeps options comparable, which apidiff checks

	localTurns time.Duration // how long to pass a hold on within the process; 0: not at all

	renewsItself bool // also if the Client has a session
}

// Wait sets a timeout for Acquire, Do and Lead, after which they return a [*HeldError]. By
// default, they wait until the context ends.
func Wait(d time.Duration) Option {
	return func(o *options) error {
		if d <= 0 {
			return invalid("lock.Wait: %s: must be positive; to try once use TryAcquire", d)
		}
		o.wait = d
		return nil
	}
}

// Lease overrides the lock's spec.leaseDurationSeconds, in whole seconds from 3 seconds to one
// hour. A shorter lease frees the lock sooner after a crash and detects revocation sooner. A
// longer lease survives longer stalls. To limit write contention, a Shared hold gets at least
// 1.5 seconds per existing holder.
func Lease(d time.Duration) Option {
	return func(o *options) error {
		if d < 3*time.Second || d > time.Hour || d%time.Second != 0 {
			return invalid("lock.Lease: %s: must be whole seconds, from 3s to 1h", d)
		}
		o.lease = d
		return nil
	}
}

// Ahead prioritizes a request by queuing it as if it had arrived earlier, in whole seconds up
// to one hour. The bound prevents starvation.
func Ahead(d time.Duration) Option {
	return func(o *options) error {
		if d < 0 || d > time.Hour || d%time.Second != 0 {
			return invalid("lock.Ahead: %s: must be whole seconds, from 0 to 1h", d)
		}
		o.ahead = new(int32(d / time.Second))
		return nil
	}
}

// Once names work that must succeed only once on this lock, which needs spec.remember. The name
// has at most 100 letters, digits, hyphens, underscores and dots.
//
// If the work has already succeeded, Do returns nil without calling its function, and Acquire
// returns [ErrAlreadyDone]. Do records success itself; after Acquire, call [Hold.Complete]. If
// recording fails, they return an error and the work can run again.
func Once(work string) Option {
	return func(o *options) error {
		if !protocol.IsWorkName(work) {
			return invalid("lock.Once: %q: %s", work, protocol.WorkNameRule)
		}
		o.once = work
		return nil
	}
}

// Shared requests a read lock or a semaphore permit. It is the default on a lock with a
// capacity.
func Shared() Option { return inMode(v1alpha1.Shared) }

// Exclusive requests sole ownership. It is the default on a lock without a capacity.
func Exclusive() Option { return inMode(v1alpha1.Exclusive) }

func inMode(m v1alpha1.Mode) Option {
	return func(o *options) error {
		o.mode = &m
		return nil
	}
}

// Permits requests a Shared hold with this many semaphore permits. On a lock without a
// capacity, it is an error unless [Shared] is also given.
func Permits(n int) Option {
	return func(o *options) error {
		if n < 1 || n > 1_000_000 {
			return invalid("lock.Permits: %d: must be from 1 to 1000000", n)
		}
		o.permits = new(int32(n))
		return nil
	}
}

func optionsOf(opts []Option) (options, error) {
	var o options
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return o, err
		}
	}
	if o.permits != nil && o.mode != nil && *o.mode == v1alpha1.Exclusive {
		return o, invalid("lock.Permits is for a Shared hold, and lock.Exclusive was asked for, too")
	}
	if o.once != "" {
		if o.permits != nil || o.mode != nil && *o.mode == v1alpha1.Shared {
			return o, invalid("lock.Once needs an Exclusive hold, so lock.Shared and lock.Permits do not go with it")
		}
		o.mode = new(v1alpha1.Exclusive)
	}
	err := o.forLocalTurns()
	return o, err
}
