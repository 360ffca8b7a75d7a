package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Quorum acquires locks in a majority of clusters, so a hold survives the loss of a minority.
// It suits long holds. Read docs/tasks/multi-cluster.md before restoring a cluster. It is safe
// for concurrent use.
type Quorum struct{ members []*Client }

// NewQuorum returns a Quorum of 3, 5 or 7 Clients, one per cluster, or [ErrInvalid]. The lock
// must exist in every cluster. All applications must list the same clusters, preferably in the
// same order. The caller closes the Clients after releasing the holds.
func NewQuorum(members ...*Client) (*Quorum, error) {
	if n := len(members); n != 3 && n != 5 && n != 7 {
		return nil, invalid("members of the quorum: %d: must be 3, 5 or 7, so that there is a majority when some are away", n)
	}
	for i, m := range members {
		if m == nil {
			return nil, invalid("members of the quorum: number %d is nil", i+1)
		}
		for j, other := range members[:i] {
			if m.config.Host == other.config.Host && m.namespace == other.namespace {
				return nil, invalid("members of the quorum: %d and %d are both namespace %s at %s: each must be another cluster",
					j+1, i+1, m.namespace, m.config.Host)
			}
		}
	}
	return &Quorum{members}, nil
}

// Acquire waits until it holds the lock exclusively in a majority of clusters, ctx ends or
// [Wait] elapses. It also accepts [Lease], which defaults to 15 seconds regardless of the
// locks' specs. Order is only approximately FIFO, because each cluster has its own queue.
//
// On a timeout, it returns [ErrHeld] joined with the context's error. If too many clusters fail
// before it starts waiting, it returns their errors. Once queued, it waits through outages.
func (q *Quorum) Acquire(ctx context.Context, name string, opts ...Option) (*QuorumHold, error) {
	o, err := quorumOptions(opts)
	if err != nil {
		return nil, err
	}
	if o.wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.wait)
		defer cancel()
	}
	return (&quorumRequest{Quorum: q, name: name, lease: o.lease}).acquire(ctx)
}

// Do is [Client.Do] for a quorum lock.
func (q *Quorum) Do(ctx context.Context, name string, f func(ctx context.Context, h *QuorumHold) error, opts ...Option) (err error) {
	h, err := q.Acquire(ctx, name, opts...)
	if err != nil {
		return err
	}
	defer func() {
		lost := h.ended()
		if errors.Is(lost, ErrNotHeld) { // f has released it
			lost = nil
		}
		released := h.Release(ctx)
		if lost == nil && errors.Is(released, ErrNotHeld) {
			lost = errors.Join(ErrLost, released)
		}
		if lost != nil {
			err = errors.Join(lost, err)
		}
	}()
	guarded, cancel := untilEitherEnds(ctx, h.ctx)
	defer cancel()
	return f(guarded, h)
}

func (q *Quorum) majority() int { return protocol.Majority(len(q.members)) }

// in says of an error in which cluster it was.
func (q *Quorum) in(member int, err error) error {
	return fmt.Errorf("cluster %s: %w", q.members[member].config.Host, err)
}

// quorumOptions refuses all options but Wait and Lease.
func quorumOptions(opts []Option) (options, error) {
	o, err := optionsOf(opts)
	if err != nil {
		return o, err
	}
	for _, other := range []struct {
		name  string
		given bool
	}{
		{"Once", o.once != ""},
		{"Permits", o.permits != nil},
		{"LocalTurns", o.localTurns > 0},
		{"Ahead", o.ahead != nil},
		{"OnWait", o.onWait != nil},
		{"Shared", o.mode != nil && *o.mode == v1alpha1.Shared},
		{"Exclusive", o.mode != nil},
	} {
		if other.given {
			return o, invalid("lock.%s does not go with a Quorum, whose holds are always Exclusive: leave it out; it takes lock.Wait and lock.Lease", other.name)
		}
	}
	o.lease = cmp.Or(o.lease, v1alpha1.DefaultLeaseSeconds*time.Second)
	return o, nil
}
