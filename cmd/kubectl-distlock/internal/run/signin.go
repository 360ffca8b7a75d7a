//go:build unix

package run

import (
	"context"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/credentials"
)

// signInInTime waits for the credential plugin until ctx ends, and retries a failure as it would an outage. Otherwise
// the first request would wait for the plugin without a limit, and the next one could only report that the time is up.
func signInInTime(ctx context.Context, c *cli.Cluster, name string) error {
	var last error
	return cli.Persist(ctx, func(ctx context.Context) error {
		err := credentials.SignIn(ctx, c.Config)
		if last == nil && ctx.Err() == nil && cli.IsOutage(err) {
			c.Infof("waiting for %s: %v", name, err)
		}
		interruptedRetry := err != nil && ctx.Err() != nil && last != nil
		if !interruptedRetry {
			last = err
		}
		return last
	})
}
