package claimant

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// CheckHeld verifies that a granted claim still has an unrevoked hold on each of its locks, and returns those locks. It
// reads them because the claim's status can lag, for example while the controller is down. The error has the code
// cli.ExitLost if a hold has ended or was revoked. Any other error means that the result is unknown.
func CheckHeld(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) ([]*v1alpha1.DistLock, error) {
	var locks []*v1alpha1.DistLock
	for _, name := range protocol.LockNames(claim.Spec.LockName) {
		l := &v1alpha1.DistLock{} // a deleted lock has no holds
		err := retryUntilResponse(ctx, func(ctx context.Context) error { return c.Get(ctx, c.Key(name), l) })
		if client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		h, holds := protocol.State{Status: l.Status}.Hold(protocol.ClaimOwner(claim.UID))
		switch {
		case !holds || h.FencingToken != claim.Status.FencingToken:
			return nil, cli.ExitWith(cli.ExitLost, "LockClaim %q has lost DistLock %q", claim.Name, name)
		case h.RevokeTime != nil:
			return nil, cli.ExitWith(cli.ExitLost, "the hold of DistLock %q was revoked", name)
		case l.Spec.Hub != nil:
			c.Infof("warning: the hold of DistLock %q was checked only in this cluster, and not at its hub", name)
		}
		locks = append(locks, l)
	}
	return locks, nil
}
