package gather

import (
	"context"

	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// gatherPause finds the claim that pauses the lock, and those whose duration has passed.
func (r *Reader) gatherPause(ctx context.Context, g *Facts) error {
	for _, c := range queue.ByUID(g.Claims) {
		if !protocol.IsPause(c) {
			continue
		}
		if diagnosis.Pauses(c, g.Lock) {
			g.Pause = c
		}
		end := protocol.PauseEnd(c)
		if end.IsZero() {
			continue
		}
		now, err := r.Server.Time(ctx)
		if err != nil {
			return err
		}
		if g.LookAgainIn = protocol.Soonest(g.LookAgainIn, end.Sub(now)); !end.After(now) {
			g.ClaimsToDelete = append(g.ClaimsToDelete, c)
		}
	}
	return nil
}
