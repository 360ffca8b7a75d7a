package lock

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Option says how to acquire.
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

// Wait bounds how long Do, Acquire and Lead wait for the lock; after it they fail
// with a *HeldError. Without it they wait until their context ends.
func Wait(d time.Duration) Option {
	return func(o *options) error {
		if d <= 0 {
			return invalid("lock.Wait: %s: must be positive; to try once use TryAcquire", d)
		}
		o.wait = d
		return nil
	}
}

// Lease is how long the hold lasts unless it is renewed, instead of the lock's
// spec.leaseDurationSeconds: whole seconds, from 3 seconds to an hour. The hold is
// renewed every third of it. With a short lease the lock is free sooner after a crash;
// with a long one the hold survives longer stalls of the API server and of this process.
// If an administrator revokes the hold, its context ends with the next renewal at the latest.
// A Shared hold beside others gets at least 1.5 seconds for each of them. Otherwise all
// of them together would renew more often than one lock can be written.
func Lease(d time.Duration) Option {
	return func(o *options) error {
		if d < 3*time.Second || d > time.Hour || d%time.Second != 0 {
			return invalid("lock.Lease: %s: must be whole seconds, from 3s to 1h", d)
		}
		o.lease = d
		return nil
	}
}

// Ahead gives the request its place in the queue as if it had come so much earlier: whole
// seconds, at most an hour. It is for urgent work. Since everybody else gets older, too, nobody
// waits for ever.
func Ahead(d time.Duration) Option {
	return func(o *options) error {
		if d < 0 || d > time.Hour || d%time.Second != 0 {
			return invalid("lock.Ahead: %s: must be whole seconds, from 0 to 1h", d)
		}
		o.ahead = new(int32(d / time.Second))
		return nil
	}
}

// Once names work that is to succeed only once, among all who name it on this lock, such as a
// migration that each of many replicas starts: with at most 100 letters, digits, -, _ and dots.
// Do calls its function only if the work has not succeeded yet, and returns nil otherwise.
// If it can't be noted that the work has succeeded, Do fails, and the work may be done again.
// Acquire fails with ErrAlreadyDone, and Hold.Complete says that the work has succeeded.
// The lock must have spec.remember.
func Once(work string) Option {
	return func(o *options) error {
		if !protocol.IsWorkName(work) {
			return invalid("lock.Once: %q: %s", work, protocol.WorkNameRule)
		}
		o.once = work
		return nil
	}
}

// Shared asks for a hold beside other Shared ones: as a reader, or as one of those
// that share spec.capacity.
func Shared() Option { return inMode(v1alpha1.Shared) }

// Exclusive asks to be alone. It is the default on a lock without a capacity; on
// one with a capacity the default is Shared.
func Exclusive() Option { return inMode(v1alpha1.Exclusive) }

func inMode(m v1alpha1.Mode) Option {
	return func(o *options) error {
		o.mode = &m
		return nil
	}
}

// Permits asks for so many of the permits of spec.capacity, in a Shared hold. On a lock
// without a capacity it is refused, because everybody would get in; unless Shared is asked
// for, too.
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
