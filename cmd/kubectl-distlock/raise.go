package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type raiseOptions struct {
	to            int64
	nanoseconds   bool
	all           bool
	allNamespaces bool
}

func (p *plugin) raiseCommand() *cobra.Command {
	o := &raiseOptions{}
	cmd := &cobra.Command{
		Use:   "raise NAME... | --all",
		Short: "Raise the fencing token of locks, after a restore or a move to another cluster",
		Long: fmt.Sprintf(`Raise the fencing token of locks after a restore from a backup, or after a move to another cluster. Every token granted from
then on is greater than all that were granted before. Do it before the controller and everything else that takes locks start
again: docs/operations/backup.md has the whole procedure.

The token becomes the time, in milliseconds since 1970. No lock is granted that often. So the time is greater than every
token that was granted before, whatever the backup knows of them, as long as this machine's clock is right. On some clusters
tokens are greater, because resourceVersions there are times of a finer unit. If a lock that you may list has such a token,
all become the time in that unit. If none has kept it, as when locks were created again on another cluster, say
--nanoseconds. Programs with an earlier version of DistLock, whose tokens end at %d, can then take no lock by
themselves.

With --to, the token becomes that number. A token is never lowered: if the lock's is as high already, nothing is done, and
the exit code is 1. Those that hold a lock keep their tokens. Tokens end at %d.

Exit codes: %d no such lock.`, int64(protocol.MaxTokenBefore), int64(v1alpha1.MaxToken), exitNoLock),
		Example: examples(`
			# After a restore, all locks of the cluster
			kubectl distlock raise --all -A
			# After a move from a cluster whose resourceVersions are nanoseconds
			kubectl distlock raise --all -A --nanoseconds
			# A lock that was raised, deleted, and made again
			kubectl distlock raise ledger`),
		ValidArgsFunction: p.completeLocks(-1),
		RunE:              p.verb(o.run),
	}
	cmd.Flags().Int64Var(&o.to, "to", 0, "The greatest token that may have been seen. By default the time in milliseconds.")
	restrict(cmd, "to", fmt.Sprintf("must be from 1 to %d", int64(v1alpha1.MaxToken)), func() bool { return o.to >= 0 && o.to <= v1alpha1.MaxToken })
	cmd.Flags().BoolVar(&o.nanoseconds, "nanoseconds", false, "Raise to the time in nanoseconds. That is above the tokens of clusters whose resourceVersions are nanoseconds.")
	cmd.MarkFlagsMutuallyExclusive("to", "nanoseconds")
	cmd.Flags().BoolVar(&o.all, "all", false, "Raise all locks of the namespace.")
	cmd.Flags().BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "With --all: those of all namespaces.")
	p.addDryRun(cmd)
	return cmd
}

func (o *raiseOptions) run(ctx context.Context, c *cluster, names []string) error {
	if err := o.check(names); err != nil {
		return err
	}
	locks, failed := c.locks(ctx, names)
	if o.all {
		if err := c.List(ctx, locks, c.in(o.allNamespaces)); err != nil {
			return err
		}
	}
	switch {
	case len(locks.Items) > 0:
	case o.all:
		return exitWith(exitNoLock, "no DistLocks found%s: look elsewhere with -n or -A", c.inWords(o.allNamespaces))
	default:
		return failed
	}
	token, err := o.newToken(ctx, c)
	if err != nil {
		return err
	}
	return cmp.Or(failed, forEach(c.plugin, locks.Items, func(l v1alpha1.DistLock) error {
		c.namespace = l.Namespace
		return c.raise(ctx, l.Name, token)
	}))
}

func (o *raiseOptions) check(names []string) error {
	switch {
	case o.all == (len(names) > 0):
		return usageError("NAME: name the locks to raise, or give --all, and not both")
	case o.allNamespaces && !o.all:
		return usageError("--all-namespaces: goes with --all; for single locks name the namespace with -n")
	}
	return nil
}

func (c *cluster) raise(ctx context.Context, name string, token int64) error {
	var before int64
	err := c.changeLock(ctx, name, func(l *v1alpha1.DistLock) (bool, error) {
		if before = l.Status.FencingToken; before >= token {
			return false, exitWith(exitFailed, "--to: the fencing token of DistLock %q is %d already, and is never lowered (to %d): give the greatest token that was seen",
				name, before, token)
		}
		l.Status.FencingToken = token
		return true, nil
	})
	if err != nil {
		return err
	}
	return c.print("distlock.distlock.dev/%s (namespace %s): fencing token raised from %d to %d%s", name, c.namespace, before, token, c.dryRunNote())
}

// newToken returns the token to raise locks to: --to, or else the time. Nothing in a restored
// cluster says which tokens were seen: the lock may have been raised since the backup, too. But
// time has not gone back, and it rises faster than tokens do. Its unit is as fine as the
// greatest token needs, and no finer: earlier versions of DistLock know no tokens above
// protocol.MaxTokenBefore.
func (o *raiseOptions) newToken(ctx context.Context, c *cluster) (int64, error) {
	now := time.Now()
	switch {
	case o.to > 0:
		return o.to, nil
	case o.nanoseconds:
		return now.UnixNano(), nil
	}
	locks := &v1alpha1.DistLockList{}
	err := c.List(ctx, locks)
	if apierrors.IsForbidden(err) {
		err = c.List(ctx, locks, c.in(false))
	}
	var greatest int64
	for i := range locks.Items {
		greatest = max(greatest, locks.Items[i].Status.FencingToken)
	}
	switch {
	case greatest > protocol.MaxTokenBefore:
		return now.UnixNano(), err
	case greatest >= now.UnixMilli():
		return now.UnixMicro(), err
	}
	return now.UnixMilli(), err
}
