package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
)

// claimEnv is what acquire sets for release.
const claimEnv = enclosing.ClaimEnv

func (p *plugin) releaseCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "release [CLAIM]",
		Aliases: []string{"unlock"},
		Short:   "Release a lock held by a script",
		Long: fmt.Sprintf(`Delete a LockClaim that acquire created, which releases its lock or removes it from the queue.

CLAIM defaults to $DISTLOCK_CLAIM. That value includes the claim's UID, so releasing it twice is
safe. CLAIM can also be the name of a claim that acquire created.

Exit codes: %d if the claim had already lost its hold; the claim is still deleted. Code 0 does not
prove that the lock was held throughout: a revoked or deleted claim also returns 0.`, exitLost),
		Example: examples(`
			kubectl distlock release "$DISTLOCK_CLAIM"
			# Release a claim left by a crashed script
			kubectl distlock release ledger-x7k2pq9d`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeClaims,
		RunE:              p.verb(release),
	}
}

func release(ctx context.Context, c *cluster, args []string) error {
	claim := os.Getenv(claimEnv)
	if len(args) > 0 {
		claim = args[0]
	}
	if claim == "" {
		return usageError("CLAIM: missing, and %s is not set: pass the value that acquire printed", claimEnv)
	}
	if parts := strings.Split(claim, "/"); len(parts) == 3 {
		c.namespace = parts[0]
		return c.releaseClaim(ctx, parts[1], parts[2])
	}
	name, err := nameOfKind("LockClaim", "CLAIM", claim)
	if err != nil {
		return err
	}
	return c.releaseClaim(ctx, name, "")
}

// releaseClaim deletes the claim of this name, if acquire made it. Without a uid it may be any
// claim of the name.
func (c *cluster) releaseClaim(ctx context.Context, name, uid string) error {
	found, err := c.readClaim(ctx, name)
	switch {
	case apierrors.IsNotFound(err):
		if l, err := c.lock(ctx, name); err == nil && uid == "" {
			return usageError("CLAIM: %q is a lock; its holder is %s: pass the name of your claim, or run kubectl distlock revoke %s",
				name, holder(l), name)
		}
		c.say("there is no LockClaim %q in namespace %q: nothing to release", name, c.namespace)
		return nil
	case err != nil:
		return err
	case uid != "" && uid != string(found.UID):
		c.say("LockClaim %q was already released; a newer claim with that name was not deleted", name)
		return nil
	case found.Annotations[attemptAnnotation] == "":
		return exitWith(exitFailed, "LockClaim %q was not created by kubectl distlock acquire: if it is yours, run %s", name, deleteCommand(c.namespace, name))
	}
	if err := c.deleteClaim(ctx, found); err != nil {
		return err
	}
	if condition := grantedCondition(found); condition != nil && condition.Reason == v1alpha1.ReasonLost {
		return exitWith(exitLost, "LockClaim %q was deleted, but had already lost DistLock %q: another holder may have overlapped", name, found.Spec.LockName)
	}
	return nil
}
