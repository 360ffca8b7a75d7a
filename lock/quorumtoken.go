package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// newHold makes a hold of a round in which a majority has granted the lock. Its token is the
// greatest of theirs. Before anybody sees the hold, the token is stored as status.fencingToken in a
// majority whose holds are still valid then.
//
// So tokens rise from each hold to the next (rule: fencing). Proof: let mark succeed for H, and later
// for K. At that moment, each of them had valid holds in a majority that it had marked. So in some
// cluster, first H held the lock and then K, because holds there are Exclusive. H marked that cluster
// while it held the lock there, and K was granted it there later. So K's token there is greater than
// H's mark, and K's own token is at least that. No clocks are compared.
//
// This needs clusters that remember: one that comes back from a backup has lost its holds and its
// mark. See docs/tasks/multi-cluster.md.
func (r *quorumRequest) newHold(ctx context.Context, t *round) (*QuorumHold, error) {
	h := &QuorumHold{request: r, holds: slices.Clone(t.holds), lost: make(chan struct{})}
	for _, m := range t.holds {
		if m != nil {
			h.token = max(h.token, m.token)
		}
	}
	if err := r.mark(ctx, t, h.token); err != nil {
		return nil, err
	}
	h.ctx, h.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	for i, m := range t.holds {
		if m != nil || t.errs[i] != nil { // or its answer comes late
			go h.keepMember(i, m)
		}
	}
	return h, nil
}

// mark stores a token in all clusters where the lock is held. It returns when a majority has it, and
// those holds are still valid. Where it can't, it notes why.
func (r *quorumRequest) mark(ctx context.Context, t *round, token int64) error {
	ctx, cancel := context.WithTimeout(ctx, memberPatience)
	defer cancel()
	marks := make(chan answer, len(t.holds))
	for i, m := range t.holds {
		if m != nil {
			go func() { marks <- answer{i, m, m.mark(ctx, token)} }()
		}
	}
	var marked []*Hold
	for range t.held() {
		a := <-marks
		if a.err != nil {
			t.errs[a.member] = a.err
			continue
		}
		marked = append(marked, a.hold)
		if len(marked) >= r.majority() && majorityLeft(marked, r.majority()) > 0 {
			return nil
		}
	}
	return errNoAnswer
}

// mark stores a greater token than the hold's own as the last one of the lock, while the hold is there.
func (h *Hold) mark(ctx context.Context, token int64) error {
	if h.token == token { // its grant has stored it
		return nil
	}
	err := h.writeHedged(ctx, retryPauses(), func(ctx context.Context, conn *connection) error {
		return h.change(ctx, conn, func(s protocol.State) (protocol.State, error) { return s.Mark(h.owner, h.token, token) })
	})
	switch {
	case errors.Is(err, protocol.ErrNotHeld):
		return ErrLost
	case errors.Is(err, protocol.ErrRevoked):
		return ErrRevoked
	case err != nil:
		return fmt.Errorf("raising the token of DistLock %s to that of the other clusters: %w", h.name, err)
	}
	return nil
}
