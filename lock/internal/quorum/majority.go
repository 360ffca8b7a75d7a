package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/lease"
)

// This file keeps a quorum hold from its grant to its release. Its "parts" are the ordinary holds in the individual clusters,
// each with its own lease. The holder may work only while a majority of the parts is valid (rule: the holder stops first).
// One goroutine per cluster tries to reacquire a part that is missing or lost, because successive outages of different
// clusters would otherwise wear the majority down. A revocation in any cluster ends the whole hold.

var errLostMajority = fmt.Errorf("%w in a majority of the clusters", lockerr.ErrLost)

// majority is the hold.Backing of a quorum hold. It reacquires clusters that it has lost.
type majority struct {
	request *request
	hold    *hold.Hold
	needed  int

	mu     sync.Mutex
	leases []*lease.Lease // by cluster; nil where the lock is not held
}

//nolint:contextcheck // members are maintained for the lifetime of the hold
func (r *request) newHold(ctx context.Context, t *round, token int64) *hold.Hold {
	m := &majority{request: r, needed: r.members.majority(), leases: slices.Clone(t.leases)}
	m.hold = hold.New(ctx, hold.Grant{Name: r.name, Token: token, Domain: r.members.domain()}, m, r.members[0].Now)
	m.hold.OnEnd(func(cause error) {
		for _, part := range m.Parts() {
			_ = part.End(cause)
		}
	})
	for i, l := range t.leases {
		if l != nil || t.errs[i] != nil { // otherwise its result is pending
			go m.maintain(result{member: i, lease: l})
		}
	}
	go t.handleLate(m.maintain)
	return m.hold
}

// maintain keeps the lock in one cluster until the hold ends.
func (m *majority) maintain(res result) {
	for ctx := m.hold.Lifetime(); ; res = m.request.acquireAt(ctx, res.member, true) {
		if res.lease != nil {
			if m.set(res.member, res.lease) && !m.outlives(res) {
				return
			}
			res.discard(ctx) // it might still be stored, and would block the next attempt
		}
		retry.Sleep(ctx, wait.Jitter(m.request.lease/3, 0.3))
		if ctx.Err() != nil {
			return
		}
	}
}

// set replaces one cluster's lease. It returns false if that is impossible because the hold has ended.
func (m *majority) set(member int, l *lease.Lease) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hold.Active() {
		m.leases[member] = l
	}
	return m.leases[member] == l
}

// outlives waits until one cluster's hold ends, and reports whether the quorum hold continues.
func (m *majority) outlives(res result) bool {
	lifetime := res.lease.Hold.Lifetime()
	<-lifetime.Done()
	switch cause := context.Cause(lifetime); {
	case !m.hold.Active():
	case errors.Is(cause, lockerr.ErrRevoked), errors.Is(cause, hold.ErrAbandoned):
		_ = m.hold.End(m.request.members.inCluster(res.member, cause))
	case m.Remaining() <= 0:
		_ = m.hold.End(errLostMajority)
	}
	return m.set(res.member, nil)
}

// Parts implements hold.Backing.
func (m *majority) Parts() []*hold.Hold {
	m.mu.Lock()
	defer m.mu.Unlock()
	return holdsOf(m.leases)
}

// Remaining implements hold.Backing.
func (m *majority) Remaining() time.Duration { return remaining(m.Parts(), m.needed) }

// remaining returns how long at least n of the holds stay valid without renewal.
func remaining(holds []*hold.Hold, n int) time.Duration {
	durations := make([]time.Duration, len(holds))
	for i, h := range holds {
		durations[i] = h.Remaining()
	}
	return nthLongest(durations, n)
}

// nthLongest returns zero if there are fewer than n durations.
func nthLongest(durations []time.Duration, n int) time.Duration {
	if len(durations) < n {
		return 0
	}
	slices.Sort(durations)
	return durations[len(durations)-n]
}

// Verify implements hold.Backing.
func (m *majority) Verify(ctx context.Context) error {
	parts := m.Parts()
	results := make(chan error, len(parts))
	for _, part := range parts {
		go func() { results <- part.Check(ctx) }()
	}
	var stragglers <-chan time.Time
	confirmed, errs := 0, []error(nil)
	for range parts {
		select {
		case err := <-results:
			if errors.Is(err, lockerr.ErrRevoked) {
				return err
			}
			errs = append(errs, err)
			if err == nil {
				confirmed++
			}
		case <-stragglers:
			return nil
		}
		if confirmed >= m.needed && stragglers == nil { // the others might still report a revocation
			stragglers = time.After(memberTimeout / 10)
		}
	}
	if confirmed >= m.needed {
		return nil
	}
	return fmt.Errorf("DistLock %s: %w: no majority confirmed the hold: %v", protocol.PrintableName(m.hold.Name), lockerr.ErrUnavailable, errors.Join(errs...)) //nolint:errorlint // a loss in one cluster must not match
}

// Release implements hold.Backing.
func (m *majority) Release(ctx context.Context) error {
	err := release(ctx, m.Parts(), m.needed)
	if cause := m.hold.Err(); lockerr.IsLoss(cause) {
		return fmt.Errorf("%w: %w", lockerr.ErrNotHeld, cause)
	}
	return err
}

// release returns once the needed number of holds is released, and continues in the background. The
// first cluster goes last: the next client waits there, and then finds the others free.
func release(ctx context.Context, holds []*hold.Hold, needed int) error {
	results, released, errs := make(chan error, len(holds)), 0, []error(nil)
	await := func(enough, started int) {
		for released < enough && released+len(errs) < started {
			select {
			case err := <-results:
				if err != nil {
					errs = append(errs, err)
				} else {
					released++
				}
			case <-ctx.Done():
				errs = append(errs, lockerr.Unavailable(context.Cause(ctx)))
				return
			}
		}
	}
	for _, h := range holds {
		_ = h.End(hold.ErrReleased)
	}
	for i, h := range slices.Backward(holds) {
		if i == 0 {
			await(needed-1, len(holds)-1)
		}
		go func() { results <- h.Release(context.WithoutCancel(ctx)) }()
	}
	await(needed, len(holds))
	if released >= needed {
		return nil
	}
	return errors.Join(errs...)
}
