package acquire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/view"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// This file acquires several locks together, for AcquireAll. No write can change more than one lock, so clients that
// collected the locks themselves could deadlock. The client instead creates one claim that names them all, and the controller
// collects them (rule: all or none).
//
// A hold in some of the locks proves nothing, because the controller can still take it back. The request is granted only once
// the claim's status has a token. It then reads each lock to find its hold. Until then it "surveys" the locks: it reads them
// to explain the wait and to notice a request that can never be granted.

// controllerDelay is how long free, unchanged locks must stay ungranted before the controller is blamed.
const controllerDelay = 2 * time.Second

// All acquires several locks through one claim, which only the controller can grant.
func All(ctx context.Context, b *backend.Backend, names []string, o Options, p *Progress) (*hold.Hold, error) {
	ctx, done, err := b.Begin(ctx, o.Wait)
	if err != nil {
		return nil, err
	}
	defer done()
	o.Sessions = nil // the controller identifies these holds by their claim
	for {
		m := &multi{request: newRequest(b, o, p, names...)}
		leases, err := m.run(ctx, m.obtain)
		if err == nil {
			parts := make([]*hold.Hold, len(leases))
			for i, l := range leases {
				parts[i] = l.Hold
			}
			return hold.Group(ctx, parts), nil
		}
		if err := m.finalError(ctx, err); err != nil {
			return nil, err
		}
		o = o.After(err)
	}
}

// multi is the waiter for several locks. The claim's status announces the grant.
type multi struct {
	*request
	delay, pollAt time.Duration
	contended     *clock.Instant // when other holders were last observed
}

func (m *multi) obtain(ctx context.Context) outcome {
	after := m.backend.Now()
	after.Mono -= m.backend.Line(m.name).ReadInterval()
	first := m.survey(ctx, after)
	if m.isFinal(first) {
		return first
	}
	m.reportIfQueued(first)
	m.beginWait(time.Now())
	if o := m.waitOutside(ctx, m.survey); !o.canWait() {
		return o
	}
	if err := m.enqueue(ctx, m.claimSpec()); err != nil {
		return outcomeOf(err)
	}
	if o := await(ctx, m.request, m); o.state != granted {
		return o
	}
	m.progress.BlockedBy(nil)
	for _, t := range m.targets {
		read, err := t.read(ctx, t.now())
		if err != nil && !errors.Is(err, lockerr.ErrNoLock) {
			return outcomeOf(err)
		}
		if err != nil || !t.findGrant(read.Lock) {
			return outcomeOf(fmt.Errorf("DistLock %s: %w: it ended before the client observed it", protocol.PrintableName(t.view.Name), lockerr.ErrLost))
		}
	}
	return outcome{state: granted}
}

// claimSpec returns what the claim takes from the surveyed locks: their longest lease, and at least the default one.
func (m *multi) claimSpec() v1alpha1.DistLockSpec {
	longest := m.options.leaseOn(v1alpha1.DistLockSpec{})
	for _, t := range m.targets {
		longest = max(longest, m.options.leaseOn(t.seen.Spec))
	}
	return v1alpha1.DistLockSpec{LeaseDurationSeconds: int32(longest / time.Second)} //nolint:gosec // at most an hour
}

// survey reads the locks to learn what the request is waiting for, or why it can never be granted. It
// shares reads that were sent after the given instant.
func (m *multi) survey(ctx context.Context, after clock.Instant) outcome {
	var held error
	var rejected *target // the missing key whose rejection the claim quotes
	missing := false
	for _, t := range m.targets {
		o := t.inspect(ctx, after)
		if errors.Is(o.err, lockerr.ErrNoLock) {
			missing = true
			o = t.expectKey(ctx, o.err, m.claim == nil)
			if lockclaim.KeyRejection(m.claim, t.view.Name) != "" {
				rejected = t
			}
		}
		if !o.canWait() {
			return o
		}
		held = cmp.Or(held, o.err)
		if held != nil && m.ticket != nil { // the first survey has validated the other locks
			break
		}
	}
	switch now := m.backend.Now(); {
	case held != nil:
		m.contended = &now
		m.progress.BlockedBy(held)
		return outcomeOf(held)
	case rejected != nil:
		m.progress.BlockedBy(rejected.whyMissing(lockerr.NotMade(rejected.view.Name)))
	case !missing && m.contended == nil && m.targets[0].view.Rivals() > 1: // probably between two holders
		m.contended = &now
		m.progress.BlockedBy(fmt.Errorf("acquiring DistLocks %s: %w", protocol.PrintableName(m.name), lockerr.ErrBusy))
	case !missing && (m.contended == nil || now.Observed(*m.contended) > max(controllerDelay, 2*m.interval())):
		m.progress.BlockedBy(fmt.Errorf("DistLocks %s are free but were not granted: %w", protocol.PrintableName(m.name), lockerr.ErrNoController))
	}
	return outcome{state: pending}
}

// inspect reads a lock without writing. A grant to another request since the last read counts as
// contention, because a busy lock can be free at every read.
func (t *target) inspect(ctx context.Context, after clock.Instant) outcome {
	read, err := t.read(ctx, after)
	if err != nil {
		return outcomeOf(err)
	}
	before, lock := t.seen, read.Lock
	t.seen = lock
	denied := t.decide(lock).denied
	if denied == nil && before != nil && lock.Status.FencingToken > before.Status.FencingToken && lock.Status.LastGranted != t.request.owner {
		denied = protocol.ErrQueued
	}
	return t.report(ctx, lock, denied)
}

// subscribe watches the last lock, which the controller grants just before it updates the claim.
func (m *multi) subscribe(ctx context.Context) (*watches.Subscription, error) {
	return m.backend.Watches.Subscribe(ctx, m.targets[len(m.targets)-1].view.Name, m.waiter(v1alpha1.DistLockSpec{}))
}

func (m *multi) wantsWatch() bool { return true }

func (m *multi) resync(ctx context.Context) outcome { return m.checkClaim(ctx, positionDelay) }

func (m *multi) observe(ctx context.Context, lock *v1alpha1.DistLock) outcome {
	if view.HoldOf(lock, m.owner) == nil {
		return outcome{state: pending}
	}
	return m.checkClaim(ctx, 10*time.Millisecond)
}

func (m *multi) poll(ctx context.Context) outcome {
	if o := m.checkClaim(ctx, 2*m.delay); !o.canWait() || m.delay < positionDelay {
		return o
	}
	after := m.backend.Now()
	after.Mono -= positionDelay
	return m.survey(ctx, after)
}

// checkClaim reads the claim, and schedules the next poll after the given delay.
func (m *multi) checkClaim(ctx context.Context, delay time.Duration) outcome {
	if err := m.refreshClaim(ctx); err != nil {
		return outcomeOf(err)
	}
	if m.claim.Status.FencingToken != 0 {
		return outcome{state: granted}
	}
	m.delay = min(delay, m.interval())
	m.pollAt = m.backend.Now().Mono + wait.Jitter(m.delay, 0.3)
	return outcome{state: pending}
}

func (m *multi) interval() time.Duration {
	return cmp.Or(m.options.Lease, v1alpha1.DefaultLeaseSeconds*time.Second) / 4 // a longer default must not delay noticing the grant
}

func (m *multi) nextPoll() time.Duration { return m.pollAt }
