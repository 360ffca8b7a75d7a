package reconciler

import (
	"context"

	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// loadPause finds the claim that pauses the lock, and those whose duration has passed.
func (l *loader) loadPause(ctx context.Context) error {
	for _, c := range queue.ByUID(l.Claims) {
		if !protocol.IsPause(c) {
			continue
		}
		if diagnosis.Pauses(c, l.Lock) {
			l.Pause = c
		}
		passed, err := l.checkDeadline(ctx, protocol.PauseEnd(c))
		if err != nil {
			return err
		}
		if passed {
			l.ClaimsToDelete = append(l.ClaimsToDelete, c)
		}
	}
	return nil
}
