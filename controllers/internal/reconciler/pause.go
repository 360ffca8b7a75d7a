package reconciler

import (
	"context"

	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// loadPause finds the claim that pauses the lock, and those whose duration has passed.
func (r *Reconciler) loadPause(ctx context.Context, l *load) error {
	for _, c := range queue.ByUID(l.Claims) {
		if !protocol.IsPause(c) {
			continue
		}
		if diagnosis.Pauses(c, l.Lock) {
			l.Pause = c
		}
		end := protocol.PauseEnd(c)
		if end.IsZero() {
			continue
		}
		now, err := r.Server.Time(ctx)
		if err != nil {
			return err
		}
		l.recheckAfter(end.Sub(now))
		if !end.After(now) {
			l.ClaimsToDelete = append(l.ClaimsToDelete, c)
		}
	}
	return nil
}
