package lock

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
)

// Option configures an acquisition.
type Option func(*options) error

type options acquire.Options

// Wait sets a timeout for Acquire, Do and Lead, after which they return a [*HeldError] or
// [ErrUnavailable]. Until then, they retry through outages. d must be positive. By default, they wait
// until the context ends.
//
// A context deadline is no substitute. With Do and Lead, it also cancels the callback, so a request that
// is granted late has little time left for its work. Without Wait, an outage can also fail the request at once.
func Wait(d time.Duration) Option {
	return func(o *options) error {
		if d <= 0 {
			return lockerr.Invalid("%s: %s: must be positive; %s does not wait", lockerr.Wait, d, lockerr.NoWait)
		}
		o.Wait = d
		return nil
	}
}

// Lease overrides the lock's spec.leaseDurationSeconds, in whole seconds from 3 seconds to one
// hour. A shorter lease frees the lock sooner after a crash and detects revocation sooner. A
// longer lease survives longer pauses and outages. To limit write contention, a Shared hold gets at least
// 1.5 seconds per existing holder.
//
// The Client renews the lease for as long as the hold lasts, so a lease does not limit the hold time, as
// Redisson's leaseTime does. To revoke a holder that hangs, set the lock's spec.maxHoldSeconds.
func Lease(d time.Duration) Option {
	return func(o *options) error {
		if d < 3*time.Second || d > time.Hour || d%time.Second != 0 {
			return lockerr.Invalid("%s: %s: must be whole seconds, from 3s to 1h", lockerr.Lease, d)
		}
		o.Lease = d
		return nil
	}
}

// Ahead prioritizes a request by queuing it as if it had arrived earlier, in whole seconds up
// to one hour. The bound prevents starvation.
func Ahead(d time.Duration) Option {
	return func(o *options) error {
		if d < 0 || d > time.Hour || d%time.Second != 0 {
			return lockerr.Invalid("%s: %s: must be whole seconds, from 0 to 1h", lockerr.Ahead, d)
		}
		o.Ahead = new(int32(d / time.Second))
		return nil
	}
}

// Once names work that must succeed only once on this lock, which needs spec.remember. The name
// has at most 100 letters, digits, hyphens, underscores, plus signs and dots, and begins and ends with a
// letter or digit. A Boolean such as "true" is invalid, because unrelated work would share that name.
//
// If the work has already succeeded, Do returns nil without calling its function, and Acquire
// returns [ErrAlreadyDone]. Do records success if its function returns nil before the function's context
// is canceled. After Acquire, or to record work that finishes later, call [Hold.Complete]. Both return
// [ErrNotRecorded] for a success that is not recorded.
//
// A lock keeps only its last spec.remember records, at most 100, and forgotten work runs again. For work on
// many items, such as each recipient of a mailing, use a unique key in your database instead.
func Once(work string) Option {
	return func(o *options) error {
		if !protocol.IsWorkName(work) {
			return lockerr.Invalid("%s: %q: %s", lockerr.Once, work, protocol.WorkNameRule)
		}
		if grammar.IsBoolean(work) {
			return lockerr.Invalid("%s: %q: %s", lockerr.Once, work, grammar.NotBooleanRule)
		}
		o.Once = work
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
		o.Mode = &m
		return nil
	}
}

// Permits requests a Shared hold with this many semaphore permits. On a lock without a
// capacity, it is an error unless [Shared] is also given.
func Permits(n int) Option {
	return func(o *options) error {
		if n < 1 || n > 1_000_000 {
			return lockerr.Invalid("%s: %d: must be from 1 to 1000000", lockerr.Permits, n)
		}
		o.Permits = new(int32(n))
		return nil
	}
}

// LocalTurns lets a Client's goroutines pass one Exclusive hold to each other in FIFO order,
// without API requests. After the given duration, the current turn finishes and the lock goes
// to the next waiter, if there is one.
//
// All turns share one fencing token, so a resource cannot reject a late write from an earlier
// turn. Use this option only if no write is in flight at release, including writes that timed
// out.
//
// Each turn has its own Hold, which also ends if the underlying hold is lost or revoked. Calls
// to Acquire and Do share a hold if their Lease and Ahead match. TryAcquire does not
// participate. With spec.minHoldSeconds, each turn acquires the lock separately.
func LocalTurns(atMost time.Duration) Option {
	return func(o *options) error {
		if atMost <= 0 {
			return lockerr.Invalid("%s: %s: must be positive", lockerr.LocalTurns, atMost)
		}
		o.LocalTurns = atMost
		return nil
	}
}

// Reentrant shares an enclosing hold of the same lock instead of failing with [ErrNested]. The new Hold
// has the same token and ends with the enclosing one, and releasing it leaves the lock held. Without
// an enclosing hold, the option has no effect. A Shared hold covers only Shared requests for at most
// as many permits. Reentrant cannot be combined with [Once].
//
// A hold encloses a request whose context derives from the callback's or from [Hold.Context], so
// goroutines that share such a context do not exclude each other. The hold of the Job or kubectl
// distlock run that started the process encloses all its requests. The Client polls such a hold but does
// not renew it, and relies on the Job or kubectl distlock run to stop the process in time.
func Reentrant() Option {
	return func(o *options) error {
		o.Reentrant = true
		return nil
	}
}

// Reason says why the lock is held. Waiters, [Client.Holders] and kubectl distlock show it. It never
// fails an acquisition: text beyond 200 characters is cut. [LocalTurns] show the first turn's reason.
func Reason(text string) Option {
	return func(o *options) error {
		o.Attribution.Reason = attribution.Storable(v1alpha1.Attribution{Reason: text}).Reason
		return nil
	}
}

// Link is the URL of a ticket or trace, which is shown with the [Reason]. It never fails an acquisition:
// it is omitted unless it is an http or https URL without credentials, of at most 400 characters.
func Link(url string) Option {
	return func(o *options) error {
		o.Attribution.Link = attribution.Storable(v1alpha1.Attribution{Link: url}).Link
		return nil
	}
}

func noWait(o *options) error {
	o.NoWait = true
	return nil
}

func resolve(opts []Option) (acquire.Options, error) {
	var o options
	for _, apply := range opts {
		if err := apply(&o); err != nil {
			return acquire.Options{}, err
		}
	}
	return acquire.Options(o).Resolve()
}
