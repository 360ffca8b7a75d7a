package claimant

import (
	"context"
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// BlockedByEnclosing returns the first of the comma-separated locks on which the holds in the environment are enough to
// block the request. It returns "" if there is none, and ignores a lock that can't be read.
func (f *LockFlags) BlockedByEnclosing(ctx context.Context, c *cli.Cluster, names string) string {
	outer := enclosing.FromEnv("")
	for _, name := range protocol.LockNames(names) {
		if len(outer[name]) == 0 {
			continue
		}
		l, err := c.Lock(ctx, name)
		if err != nil {
			continue
		}
		holds := slices.DeleteFunc(slices.Clone(l.Status.Holders), func(h v1alpha1.Hold) bool { return !outer.Include(l, h) })
		request := protocol.NewWaiter(l.Spec, "", f.Mode(), f.RequestedPermits(), nil, nil)
		if protocol.IsBlockedBy(holds, l.Spec, request) {
			return name
		}
	}
	return ""
}

// NotEnclosed returns those of the comma-separated locks that no enclosing run or Job holds. The claim in
// $DISTLOCK_CLAIM does not count, because a lock lists its hold for a moment after its deletion. If a lock can't be read,
// the environment alone decides.
func NotEnclosed(ctx context.Context, c *cli.Cluster, names string) string {
	outer := enclosing.FromEnv("")
	isEnclosed := func(name string) bool {
		if len(outer[name]) == 0 {
			return false
		}
		l, err := c.Lock(ctx, name)
		if err != nil {
			return true
		}
		return slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return outer.Include(l, h) && !IsHoldInEnv(l, h) })
	}
	return strings.Join(slices.DeleteFunc(protocol.LockNames(names), isEnclosed), ",")
}
