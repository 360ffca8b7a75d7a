package cli

import (
	"context"
	"errors"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/retry"
)

// errWatchLags is the cause with which a lagDetector ends a watch.
var errWatchLags = errors.New("the watch has not delivered a change")

// waitPolling returns the delays between the polls of a request that is waiting. The longest is about that of package lock.
func waitPolling() wait.Backoff {
	return wait.Backoff{Duration: time.Second, Factor: 2, Jitter: 0.3, Steps: math.MaxInt, Cap: 4 * time.Second}
}

// lagDetector polls one object while its watch is silent, because a proxy can hold back the events of a watch without ending
// it. Polls are only compared, so the caller never sees the versions of the object out of order.
type lagDetector struct {
	mu      sync.Mutex
	version string // the last resource version that the caller has seen, or empty if the object does not exist
}

// isOwnCluster reports whether this is a pod that connects to its own cluster. It then uses no proxy.
func (c *Cluster) isOwnCluster() bool {
	return c.Config.Host == "https://"+net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
}

// detectLag returns a context for a watch that continues from a resource version. The context ends when read returns a version
// that Observe has not received. Both versions are empty for a missing object. Call stop when the watch has ended.
func detectLag(ctx context.Context, version string, delays wait.Backoff, read func(context.Context) (string, error)) (_ context.Context, _ *lagDetector, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	d := &lagDetector{version: version}
	go func() {
		for ctx.Err() == nil {
			before := d.observed()
			retry.Sleep(ctx, delays.Step())
			isSilent := ctx.Err() == nil && d.observed() == before
			if isSilent && d.hasMissedChange(ctx, read) {
				cancel(errWatchLags)
			}
		}
	}()
	return ctx, d, func() { cancel(nil) }
}

// Observe records the resource version that the watch has delivered.
func (d *lagDetector) Observe(version string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.version = version
}

func (d *lagDetector) observed() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.version
}

// hasMissedChange is false after a failed read, which says nothing about the watch.
func (d *lagDetector) hasMissedChange(ctx context.Context, read func(context.Context) (string, error)) bool {
	ctx, cancel := context.WithTimeout(ctx, retry.RequestTimeout)
	defer cancel()
	version, err := read(ctx)
	return err == nil && version != d.observed()
}
