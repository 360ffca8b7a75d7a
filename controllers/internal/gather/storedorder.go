package gather

import (
	"context"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// confirmStoredOrder rereads the positions of Jobs that contradict the stored queue. A lagging cache can
// still show a Job's position from before its revocation, and must not reorder the queue (rule: order).
func (rs *requestMaker) confirmStoredOrder(ctx context.Context) error {
	var previous *protocol.Request
	for _, w := range rs.g.Lock.Status.Queue {
		if w.Ref == nil || rs.made[w.Ref.UID] == nil || rs.made[w.Ref.UID].Running {
			continue
		}
		made := rs.made[w.Ref.UID]
		if previous != nil && made.JoinedBefore(*previous) {
			if err := rs.rereadPositions(ctx, previous, made); err != nil {
				return err
			}
		}
		previous = made
	}
	return nil
}

func (rs *requestMaker) rereadPositions(ctx context.Context, requests ...*protocol.Request) error {
	for _, r := range requests {
		if rs.g.Jobs[r.Ref.UID] == nil { // a claim's position is immutable
			continue
		}
		job, err := rs.LiveJob(ctx, r.Ref, rs.g.Key.Namespace)
		if err != nil {
			return err
		}
		if job != nil {
			live := request.FromJob(job)
			r.Since, r.Ahead = live.Since, live.Ahead
		}
	}
	return nil
}
