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

// ErrNoClaim means that the claim that FindClaim was asked for does not exist.
var ErrNoClaim = errors.New("the hold has ended")

// FindClaim returns the claim from acquire that the argument of release or extend names: by its Handle, by its name,
// or by the name of its lock if it is the caller's own. Without an argument, it uses the environment.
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
	found, err := ReadClaim(ctx, c, name)
	switch {
	case apierrors.IsNotFound(err) && uid == "" && name == given && exists(ctx, c, name):
		return ownClaim(ctx, c, name)
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("%w: there is no LockClaim %q in namespace %q", ErrNoClaim, name, c.Namespace)
	case err != nil:
		return nil, err
	case uid != "" && uid != string(found.UID):
		return nil, fmt.Errorf("%w: LockClaim %q was already released, and a newer claim has its name", ErrNoClaim, name)
	case found.Annotations[AttemptAnnotation] == "":
		return nil, cli.ExitWith(cli.ExitFailed, "LockClaim %q was not created by kubectl distlock acquire: if it is yours, run %s", name, DeleteCommand(c.Namespace, name))
	}
	return found, nil
}

func exists(ctx context.Context, c *cli.Cluster, lock string) bool {
	_, err := c.Lock(ctx, lock)
	return err == nil
}

// ownClaim returns the caller's only granted claim on a lock. People and pipelines often share credentials, so the
// self-declared user and the pipeline run must match too.
func ownClaim(ctx context.Context, c *cli.Cluster, lock string) (*v1alpha1.LockClaim, error) {
	me := (&AttributionFlags{}).Attribution(ctx, c)
	own, err := inspect.List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, func(o metav1.Object) bool {
		claim := o.(*v1alpha1.LockClaim)
		a := protocol.AttributionOf(claim)
		return claim.Annotations[AttemptAnnotation] != "" && !protocol.IsPause(claim) && claim.Status.FencingToken != 0 && sameLocks(claim.Spec.LockName, lock) &&
			a.User == me.User && a.DeclaredUser == me.DeclaredUser && (me.Link == "" || a.Link == me.Link)
	}, c.NamespaceOption(false))
	switch {
	case err != nil:
		return nil, err
	case len(own) == 1:
		return own[0], nil
	case len(own) > 1:
		names := make([]string, len(own))
		for i, claim := range own {
			names[i] = claim.Name
		}
		return nil, cli.UsageError("CLAIM: you have %d holds of DistLock %q: pass one of %s", len(own), lock, diagnosis.Summarize(names))
	}
	return nil, cli.UsageError("CLAIM: %q is a lock that you, %s, have not acquired. It is %s: pass the name of your claim, or run kubectl distlock revoke %[1]s",
		lock, attribution.Text(v1alpha1.Attribution{User: me.User, DeclaredUser: me.DeclaredUser}), StateNow(ctx, c, lock))
}

func sameLocks(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values(protocol.LockNames(a))), slices.Sorted(slices.Values(protocol.LockNames(b))))
}
