package acquisition

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Errors of FindClaim.
var (
	// ErrNoClaim means that the named claim does not exist.
	ErrNoClaim = errors.New("the hold has ended or never existed")
	// ErrNoOwnHold means that the named lock has no hold of the caller. Its exit code is cli.ExitUsage.
	ErrNoOwnHold = errors.New("you do not hold it")
)

// FindClaim returns the claim that the argument of release or extend refers to. The argument is a Handle, a claim
// name, or the name of a lock that the caller holds. Without an argument, FindClaim uses $DISTLOCK_CLAIM.
func FindClaim(ctx context.Context, c *cli.Cluster, args []string) (*v1alpha1.LockClaim, error) {
	given, uid := os.Getenv(enclosing.ClaimEnv), ""
	if len(args) > 0 {
		given = args[0]
	}
	if given == "" {
		return nil, cli.UsageError("CLAIM: missing, and %s is not set: pass the name of the lock, or the value that acquire printed", enclosing.ClaimEnv)
	}
	if parts := strings.Split(given, "/"); len(parts) == 3 {
		c.Namespace, given, uid = parts[0], parts[1], parts[2]
	} else if lock, err := cli.NameOfKind("DistLock", "CLAIM", given); err == nil && (lock != given || protocol.IsMultiLock(lock)) {
		return ownClaim(ctx, c, lock)
	}
	name, err := cli.NameOfKind("LockClaim", "CLAIM", given)
	if err != nil {
		return nil, err
	}
	isLockName := uid == "" && name == given && exists(ctx, c, name)
	found, err := ReadClaim(ctx, c, name)
	switch {
	case apierrors.IsNotFound(err) && isLockName:
		return ownClaim(ctx, c, name)
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("%w: there is no LockClaim %q in namespace %q", ErrNoClaim, name, c.Namespace)
	case err != nil:
		return nil, err
	case uid != "" && uid != string(found.UID):
		return nil, fmt.Errorf("%w: LockClaim %q was already released, and a newer claim has its name", ErrNoClaim, name)
	case found.Annotations[AttemptAnnotation] == "":
		return nil, cli.ExitWith(cli.ExitFailed, "LockClaim %q was not created by kubectl distlock acquire: if it is yours, run %s", name, DeleteCommand(c.Namespace, name))
	case isLockName:
		if protocol.HoldFor(found) > 0 {
			return ownClaim(ctx, c, name)
		}
		c.Infof("warning: %q is both a lock and a claim; selecting the claim, which is not necessarily yours", name)
	}
	return found, nil
}

// claimInEnv returns the claim in $DISTLOCK_CLAIM if it is a claim on the given lock, and otherwise nil. If that claim
// is gone, it returns ErrNoClaim, so that the caller never selects a later holder's claim.
func claimInEnv(ctx context.Context, c *cli.Cluster, lock string) (*v1alpha1.LockClaim, error) {
	handle := os.Getenv(enclosing.ClaimEnv)
	if strings.Count(handle, "/") != 2 || !strings.HasPrefix(handle, c.Namespace+"/") || !sameLocks(os.Getenv(v1alpha1.LockNameEnv), lock) {
		return nil, nil
	}
	claim, err := FindClaim(ctx, c, []string{handle})
	switch {
	case errors.Is(err, ErrNoClaim):
		return nil, fmt.Errorf("%w (to select another hold, unset %s)", err, enclosing.ClaimEnv)
	case err != nil || !sameLocks(claim.Spec.LockName, lock): // run replaces only the lock's name in the environment
		return nil, err
	}
	return claim, nil
}

func exists(ctx context.Context, c *cli.Cluster, lock string) bool {
	_, err := c.Lock(ctx, lock)
	return err == nil
}

// ownClaim returns the caller's claim on a lock: the one in $DISTLOCK_CLAIM, or else the caller's only granted claim.
// People and pipelines often share credentials, so the self-declared user and the pipeline run must match too.
func ownClaim(ctx context.Context, c *cli.Cluster, lock string) (*v1alpha1.LockClaim, error) {
	if claim, err := claimInEnv(ctx, c, lock); claim != nil || err != nil {
		return claim, err
	}
	me := (&AttributionFlags{}).Attribution(ctx, c)
	similar, err := inspect.List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, func(o metav1.Object) bool {
		claim := o.(*v1alpha1.LockClaim)
		a := protocol.AttributionOf(claim)
		return claim.Annotations[AttemptAnnotation] != "" && !protocol.IsPause(claim) && claim.Status.FencingToken != 0 && a.User == me.User && a.DeclaredUser == me.DeclaredUser &&
			slices.ContainsFunc(protocol.LockNames(claim.Spec.LockName), func(name string) bool {
				return protocol.ParentOf(name) == lock || slices.Contains(protocol.LockNames(lock), name)
			})
	}, c.NamespaceOption(false))
	own := slices.DeleteFunc(slices.Clone(similar), func(claim *v1alpha1.LockClaim) bool {
		return !sameLocks(claim.Spec.LockName, lock) || me.Link != "" && protocol.AttributionOf(claim).Link != me.Link
	})
	if holding := slices.DeleteFunc(slices.Clone(own), IsLost); len(holding) > 0 {
		own = holding
	}
	switch {
	case err != nil:
		return nil, err
	case len(own) == 1:
		return own[0], nil
	case len(similar) > 0:
		names := make([]string, len(similar))
		for i, claim := range similar {
			names[i] = fmt.Sprintf("lockclaim/%s (for %s)", claim.Name, claim.Spec.LockName)
		}
		return nil, cli.UsageError("CLAIM: %q does not identify one hold of yours: if you mean one of these, pass its name: %s", lock, diagnosis.Summarize(names))
	}
	return nil, cli.UsageError("DistLock %q: %w as %s. It is %s. Name another user's claim as lockclaim/NAME, or stop a Job with kubectl distlock revoke %[1]s",
		lock, ErrNoOwnHold, attribution.Text(v1alpha1.Attribution{User: me.User, DeclaredUser: me.DeclaredUser}), StateNow(ctx, c, lock))
}

func sameLocks(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values(protocol.LockNames(a))), slices.Sorted(slices.Values(protocol.LockNames(b))))
}
