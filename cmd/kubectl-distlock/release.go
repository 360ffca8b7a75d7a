package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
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
		Short:   "Release a lock held by a script",
		Long: fmt.Sprintf(`Delete a LockClaim that acquire created, which releases its lock or removes it from the queue.

CLAIM defaults to $DISTLOCK_CLAIM. That value includes the claim's UID, so releasing it twice is
safe. CLAIM can also be the name of a claim that acquire created.

Exit codes: %d if the claim had already lost its hold; the claim is still deleted. Code 0 does not
prove that the lock was held throughout: a revoked or deleted claim also returns 0.`, cli.ExitLost),
		Example: cli.Examples(`
			kubectl distlock release "$DISTLOCK_CLAIM"
			# Release a claim left by a crashed script
			kubectl distlock release ledger-x7k2pq9d`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: claimCompletion(p),
		RunE:              p.RunE(release),
	}
}

func release(ctx context.Context, c *cli.Cluster, args []string) error {
	claim := os.Getenv(claimEnv)
	if len(args) > 0 {
		claim = args[0]
	}
	if claim == "" {
		return cli.UsageError("CLAIM: missing, and %s is not set: pass the value that acquire printed", claimEnv)
	}
	if parts := strings.Split(claim, "/"); len(parts) == 3 {
		c.Namespace = parts[0]
		return releaseClaim(ctx, c, parts[1], parts[2])
	}
	name, err := cli.NameOfKind("LockClaim", "CLAIM", claim)
	if err != nil {
		return err
	}
	return releaseClaim(ctx, c, name, "")
}

// releaseClaim deletes a claim that acquire created. With an empty UID, any claim of that name matches.
func releaseClaim(ctx context.Context, c *cli.Cluster, name, uid string) error {
	found, err := acquisition.ReadClaim(ctx, c, name)
	switch {
	case apierrors.IsNotFound(err):
		if l, err := c.Lock(ctx, name); err == nil && uid == "" {
			return cli.UsageError("CLAIM: %q is a lock; its holder is %s: pass the name of your claim, or run kubectl distlock revoke %s",
				name, acquisition.Holder(l), name)
		}
		c.Infof("there is no LockClaim %q in namespace %q: nothing to release", name, c.Namespace)
		return nil
	case err != nil:
		return err
	case uid != "" && uid != string(found.UID):
		c.Infof("LockClaim %q was already released; a newer claim with that name was not deleted", name)
		return nil
	case found.Annotations[acquisition.AttemptAnnotation] == "":
		return cli.ExitWith(cli.ExitFailed, "LockClaim %q was not created by kubectl distlock acquire: if it is yours, run %s", name, acquisition.DeleteCommand(c.Namespace, name))
	}
	if err := acquisition.DeleteClaim(ctx, c, found); err != nil {
		return err
	}
	if condition := acquisition.GrantedCondition(found); condition != nil && condition.Reason == v1alpha1.ReasonLost {
		return cli.ExitWith(cli.ExitLost, "LockClaim %q was deleted, but had already lost DistLock %q: another holder may have overlapped", name, found.Spec.LockName)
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
