package reconciler

import (
	"context"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/internal/serverclock"
)

// maxClockWait is how long estimateServerTime waits for the API server.
const maxClockWait = 2 * time.Second

// estimateServerTime returns the API server's time. If that can't be read, it applies the last known offset. It is for
// steps that must go ahead regardless, such as stopping a revoked Job, and must never decide that a hold has ended.
func estimateServerTime(ctx context.Context, server *serverclock.Clock) time.Time {
	ctx, cancel := context.WithTimeout(ctx, maxClockWait)
	defer cancel()
	now, err := server.Time(ctx)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't read the API server's time; using the last known offset")
		now, _ = server.Now()
	}
	return now
}
