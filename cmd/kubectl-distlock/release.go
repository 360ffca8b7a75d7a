package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/acquisition"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
)

// claimEnv is the variable through which acquire passes its claim to release.
const claimEnv = enclosing.ClaimEnv

func releaseCommand(p *cli.Plugin) *cobra.Command {
	return &cobra.Command{
		Use:     "release [CLAIM]",
		Aliases: []string{"unlock"},
		Short:   "Release a lock that you acquired",
		Long: fmt.Sprintf(`Delete a LockClaim that acquire created, which releases its lock or removes it from the queue.

CLAIM defaults to $DISTLOCK_CLAIM. That value includes the claim's UID, so releasing it twice is
safe. CLAIM can also be the name of a claim that acquire created, or the name of a lock that you
acquired with the same credentials, on the same machine or in the same pipeline run.

Exit codes: %d if the claim had already lost its hold; the claim is still deleted. Code 0 does not
prove that the lock was held throughout: a revoked or deleted claim also returns 0.`, cli.ExitLost),
		Example: cli.Examples(`
			kubectl distlock release "$DISTLOCK_CLAIM"
			# Release your own hold of a lock
			kubectl distlock release staging
			# Release a claim left by a crashed script
			kubectl distlock release ledger-x7k2pq9d`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: claimCompletion(p),
		RunE:              p.RunE(release),
	}
}

func release(ctx context.Context, c *cli.Cluster, args []string) error {
	claim, err := acquisition.FindClaim(ctx, c, args)
	if errors.Is(err, acquisition.ErrNoClaim) {
		c.Infof("%v: nothing to release", err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := acquisition.DeleteClaim(ctx, c, claim); err != nil {
		return err
	}
	if acquisition.IsLost(claim) {
		return cli.ExitWith(cli.ExitLost, "LockClaim %q was deleted, but had already lost DistLock %q: another holder may have overlapped", claim.Name, claim.Spec.LockName)
	}
	if printers.IsTerminal(c.Stdout) {
		c.Infof("released DistLock %q", claim.Spec.LockName)
	}
	return nil
}

func claimCompletion(p *cli.Plugin) cobra.CompletionFunc {
	return p.Complete(func(ctx context.Context, c *cli.Cluster, args []string) ([]string, error) {
		if len(args) > 0 {
			return nil, nil
		}
		claims := &v1alpha1.LockClaimList{}
		err := c.List(ctx, claims, client.InNamespace(c.Namespace))
		claims.Items = slices.DeleteFunc(claims.Items, func(claim v1alpha1.LockClaim) bool { return claim.Annotations[acquisition.AttemptAnnotation] == "" })
		return cli.NamesIn(claims), err
	})
}
