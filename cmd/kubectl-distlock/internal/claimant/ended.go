package claimant

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// CheckNotEnded fails with cli.ExitLost if $DISTLOCK_CLAIM names an ended hold that can have been of one of the
// comma-separated locks. A command that expects that hold must not get a new one, because others may have had the lock
// since, and it can have another slot. A lock that an enclosing run or Job holds does not count.
// Any other error means that the claim could not be read, and that neither the environment nor the locks give the answer.
func CheckNotEnded(ctx context.Context, c *cli.Cluster, locks string) error {
	name, mayBeClaim := nameInEnv(c)
	if !mayBeClaim {
		return nil
	}
	requested := NotEnclosed(ctx, c, locks)
	if requested == "" {
		return nil
	}
	claim, err := ReadClaim(ctx, c, name)
	var reserved string
	switch {
	case err == nil && IsInEnv(claim) && !lockclaim.IsLost(claim):
		return nil
	case err == nil && IsInEnv(claim):
		reserved = claim.Spec.LockName
	case err == nil, apierrors.IsNotFound(err):
		reserved = reservedInEnv(ctx, c, requested)
	case !shareLock(reservedInEnv(ctx, c, requested), requested), listsHoldInEnv(ctx, c, requested):
		return nil
	default:
		return fmt.Errorf("cannot tell whether the hold in $%s has ended: %w", enclosing.ClaimEnv, err)
	}
	if !shareLock(reserved, requested) {
		return nil
	}
	text := fmt.Sprintf("the hold in $%s has ended, or is in another namespace or cluster: no LockClaim %q in namespace %q has it. "+
		"To request DistLock %q again, unset %[1]s",
		enclosing.ClaimEnv, name, c.Namespace, locks)
	if own, _ := HoldsToShare(ctx, c, locks); len(own) > 0 { // the suggestion is optional
		text += ".\nYour other hold can belong to a later run or have another slot. To select that, run:" + exports(own)
	}
	return cli.ExitError{Code: cli.ExitLost, Err: errors.New(text)}
}

// nameInEnv returns the name in $DISTLOCK_CLAIM, and whether that can be a claim of the current namespace.
func nameInEnv(c *cli.Cluster) (name string, mayBeClaim bool) {
	given := claimEnv()
	if isHandle(given) {
		parts := strings.Split(given, "/")
		return parts[1], parts[0] == c.Namespace
	}
	name, err := cli.NameOfKind("LockClaim", enclosing.ClaimEnv, given)
	return name, given != "" && err == nil
}

// listsHoldInEnv reports whether one of the comma-separated locks is known to have the hold in $DISTLOCK_CLAIM.
func listsHoldInEnv(ctx context.Context, c *cli.Cluster, locks string) bool {
	return slices.ContainsFunc(protocol.LockNames(locks), func(name string) bool {
		l, err := c.Lock(ctx, name)
		return err == nil && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return IsHoldInEnv(l, h) })
	})
}

// reservedInEnv returns the comma-separated locks of the claim in $DISTLOCK_CLAIM, as far as the environment shows them,
// because the claim can be gone. If it does not show them, they can be the requested ones.
func reservedInEnv(ctx context.Context, c *cli.Cluster, requested string) string {
	if recorded := recordedLocks(claimEnv()); recorded != "" {
		return recorded
	}
	named := os.Getenv(v1alpha1.LockNameEnv)
	if named == "" || NotEnclosed(ctx, c, named) == "" { // an enclosing run or Job has set the variable
		return requested
	}
	return named
}
