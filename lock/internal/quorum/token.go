package quorum

import (
	"context"

	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// agreeOnToken returns the greatest token of a round's grants, once it is stored as status.fencingToken
// in a majority whose holds are still valid. It records failures in the round.
//
// Tokens therefore increase from one hold to the next (rule: fencing). Proof: suppose this succeeds for
// H, and later for K. Each then had valid holds in a majority that stored its token. The majorities
// intersect and the holds are Exclusive, so in some cluster H held the lock before K. H stored its token
// there while it held the lock, so K's grant there has a greater token, and K's own token is at least
// that. No clocks are compared.
//
// This requires that clusters keep their data. See docs/services/quorum.md for restores.
func (r *request) agreeOnToken(ctx context.Context, t *round) (token int64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	holds := holdsOf(t.leases)
	for _, h := range holds {
		token = max(token, h.Token)
	}
	results := make(chan result, len(holds))
	for i, l := range t.leases {
		if l != nil {
			go func(token int64) { results <- result{member: i, lease: l, err: l.RaiseToken(ctx, token)} }(token)
		}
	}
	var raised []*hold.Hold
	for range holds {
		res := <-results
		if res.err != nil {
			t.errs[res.member] = res.err
			continue
		}
		raised = append(raised, res.lease.Hold)
		if remaining(raised, r.members.majority()) > 0 {
			return token, true
		}
	}
	return 0, false
}
