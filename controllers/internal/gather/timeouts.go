package gather

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// addGivingUp makes the requests of those that don't wait any longer, whatever their place in
// the queue. The time of their creation is the API server's, so they are compared with its
// clock: the controller's own may be wrong.
func (rs *requestMaker) addGivingUp(ctx context.Context) error {
	now, sure := rs.Server.Now()
	due, next := rs.Contenders.GivingUp(rs.g.Key, now)
	if !sure && (len(due) > 0 || !next.IsZero()) {
		var err error
		if now, err = rs.Server.Ask(ctx); err != nil {
			return err
		}
		due, next = rs.Contenders.GivingUp(rs.g.Key, now)
	}
	if !next.IsZero() {
		rs.g.LookAgainIn = protocol.Soonest(rs.g.LookAgainIn, next.Sub(now)+time.Millisecond)
	}
	for _, a := range due {
		if rs.postpones(a) {
			continue
		}
		request, err := rs.requestOf(ctx, a)
		if err != nil {
			return err
		}
		if request != nil {
			request.GivesUp = rs.g.State.MayGiveUp(*request)
		}
	}
	return nil
}
