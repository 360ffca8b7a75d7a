package claimant

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/internal/serverclock"
)

// endMargin covers the second by which the API server's time can be behind, and the time to kill a command.
const endMargin = time.Second + 250*time.Millisecond

// Deadline returns when to kill the work of a hold, by this machine's clock. end is the hold's end time by the API
// server's clock. It fails if that server does not respond.
func Deadline(ctx context.Context, server *serverclock.Clock, end time.Time) (time.Time, error) {
	asked := time.Now()
	now, err := server.Ask(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return asked.Add(end.Sub(now) - endMargin), nil
}

// Until returns the time until a Deadline. It uses whichever clock has advanced more, because the monotonic one can stop
// while the machine is suspended.
func Until(deadline time.Time) time.Duration {
	return min(time.Until(deadline), time.Until(deadline.Round(0)))
}
