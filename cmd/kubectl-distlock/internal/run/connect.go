//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
)

// networkTimeout is how long a pod's network can take to become ready, as behind a mesh proxy that starts late.
const networkTimeout = 2 * time.Minute

func inPod() bool {
	return os.Getenv("KUBERNETES_SERVICE_HOST") != "" || os.Getenv(claimant.PodEnv) != ""
}

// untilConnected makes acquire wait for a pod's network, unless a flag says how long to wait. Only a request that is not
// queued yet fails without a connection, so the time in the queue has no limit.
func untilConnected[H runHold](o *runOptions, logf func(string, ...any), acquire func(context.Context) (H, error)) func(context.Context) (H, error) {
	return func(ctx context.Context) (H, error) {
		deadline := time.Now().Add(networkTimeout)
		h, err := acquire(ctx)
		if o.Wait > 0 || !isConnectionFailure(err) {
			return h, err
		}
		switch {
		case o.skips:
			return h, fmt.Errorf("%w; the lock might be free, so this is not a skip", inspect.Explain(err))
		case o.NoWait:
			return h, fmt.Errorf("%w; to retry, use --wait instead of --no-wait", inspect.Explain(err))
		case !inPod():
			return h, fmt.Errorf("%w; to retry, set --wait", inspect.Explain(err))
		}
		logf("waiting up to %s for a connection to the API server: %v", networkTimeout, inspect.Explain(err))
		for loop := retry.NewLoop(); isConnectionFailure(err); h, err = acquire(ctx) {
			loop.Sleep(ctx)
			if ctx.Err() != nil || time.Now().After(deadline) {
				return h, fmt.Errorf("%w; to retry for longer than %s, set --wait", inspect.Explain(err), networkTimeout)
			}
		}
		return h, err
	}
}

// isConnectionFailure reports whether a request has failed without a response. That includes a failure of a credential
// plugin, which can need the network too.
func isConnectionFailure(err error) bool {
	_, failed := errors.AsType[*url.Error](err)
	return failed || errors.Is(err, lockerr.ErrNoResponse)
}
