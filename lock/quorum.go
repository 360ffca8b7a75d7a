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

// Quorum acquires locks over several clusters, and survives the loss of a minority of them. A lock
// is held while it is held in a majority. It is for long holds where no cluster may be the one that
// all depend on; docs/tasks/multi-cluster.md says when, and what to do before a cluster comes back from a backup.
// Safe for concurrent use.
type Quorum struct{ members []*Client }

// NewQuorum makes a Quorum of 3, 5 or 7 Clients, one for each cluster. The DistLock must exist in
// all of them, under the same name. All programs that take it must name the same clusters, and
// should name them in the same order. The caller closes the Clients, after the holds are released.
// It fails with ErrInvalid.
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

// Acquire waits until it has the lock in a majority of the clusters, ctx ends or Wait is over. The
// hold is Exclusive. The options are Wait and Lease; without Lease, the lease is 15 seconds,
// whatever the locks say. There is a queue in each cluster, and none over all of them, so who came
// first mostly gets the lock first, but not always.
//
// It fails with ErrHeld and ctx's error if it has not got the lock in time, and with the clusters'
// errors if too many of them do not answer or refuse. Once it waits, it goes on while they do not
// answer.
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

// Do acquires the lock, calls f and releases the lock, also when f panics. It does what Client.Do
// does: the context that f gets ends when the hold is lost or revoked.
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
