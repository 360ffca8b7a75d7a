package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// claimEnv is the variable through which acquire passes its claim to release.
const claimEnv = enclosing.ClaimEnv

type releaseOptions struct{ claimant.Target }

func releaseCommand(p *cli.Plugin) *cobra.Command {
	o := &releaseOptions{}
	cmd := &cobra.Command{
		Use:     "release [NAME]",
		Aliases: []string{"unlock"},
		Short:   "Release a lock that you acquired",
		Long: fmt.Sprintf(`Release a lock that you acquired with acquire, or withdraw your waiting request.

NAME is the lock. In a script, pass $DISTLOCK_CLAIM, which is also the default: it never matches a
later hold, and releasing it twice is safe. To release another user's hold, pass lockclaim/NAME.
release then names that user, and asks first on a terminal.

A lock's name does not select the hold of another job of a pipeline or, on Linux, of another script or
terminal that is still running. release then fails, or asks on a terminal.

Exit codes: %d you do not hold the lock, %d lock not found, %d the hold had already ended. Code 0 does
not prove that the lock was held throughout: $DISTLOCK_CLAIM also returns 0 after a revocation or deletion.`, cli.ExitUsage, cli.ExitNoLock, cli.ExitLost),
		Example: cli.Examples(`
			kubectl distlock release staging
			# In a script
			kubectl distlock release "$DISTLOCK_CLAIM"
			# Release the hold of a colleague or a crashed script, by the name that describe shows
			kubectl distlock release lockclaim/staging-x7k2pq9d`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: claimant.CompleteOwnLocks(p),
		RunE:              p.RunE(o.run),
	}
	o.AddKey(cmd)
	return cmd
}

func (o *releaseOptions) run(ctx context.Context, c *cli.Cluster, args []string) error {
	o.Command = []string{"release"}
	o.Ends = true
	claim, err := o.Find(ctx, c, args)
	if errors.Is(err, claimant.ErrEnded) {
		c.Infof("%v: nothing to release", err)
		warnIfStillHeld(ctx, c, args)
		return nil
	}
	if err != nil {
		return err
	}
	if err := claimant.Announce(ctx, c, claim, args, "Release"); err != nil {
		return err
	}
	if err := claimant.DeleteClaim(ctx, c, claim); err != nil {
		return err
	}
	switch {
	case lockclaim.IsLost(claim):
		return cli.ExitWith(cli.ExitLost, "LockClaim %q was deleted, but had already lost DistLock %q: another holder may have overlapped", claim.Name, claim.Spec.LockName)
	case lockclaim.IsWaiting(claim):
		c.Infof("withdrew the waiting request for DistLock %q", claim.Spec.LockName)
	case printers.IsTerminal(c.Stdout):
		c.Infof("released DistLock %q", claim.Spec.LockName)
	}
	return nil
}

// warnIfStillHeld warns if a stale $DISTLOCK_CLAIM was used by default, although the caller holds its lock again.
func warnIfStillHeld(ctx context.Context, c *cli.Cluster, args []string) {
	if len(args) > 0 {
		return
	}
	own, _, _ := claimant.OwnHolds(ctx, c, os.Getenv(v1alpha1.LockNameEnv)) // the warning is optional
	for _, claim := range own {
		c.Infof("warning: you have a later hold of DistLock %q; to release it, run: %s", claim.Spec.LockName, c.Suggest("release", "lockclaim/"+claim.Name))
	}
}
