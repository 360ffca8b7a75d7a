package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/progress"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type pauseOptions struct {
	reason   string
	duration time.Duration
	all      bool
}

func pauseCommand(p *cli.Plugin) *cobra.Command {
	o := &pauseOptions{}
	cmd := &cobra.Command{
		Use:        "pause [NAME...]",
		SuggestFor: []string{"block", "freeze", "drain", "cordon", "suspend"},
		Short:      "Stop granting a lock, for maintenance",
		Long: `Stop granting a lock. Current holders finish, and waiters keep their order and see the reason.

The pause is an exclusive LockClaim at the head of the queue. The command returns when the pause is in
effect, which can be before the holders have finished. Pausing again replaces the reason and duration of
your own pause. The pauses of others stay, and the lock is paused until all of them have ended.

A hub lock and the parent of per-key locks can't be paused. The command names each lock that it could not
pause and fails, but the other locks stay paused.`,
		Example: cli.Examples(`
			kubectl distlock pause ledger --reason "database upgrade"

			# Resume automatically two hours from now
			kubectl distlock pause ledger --reason "database upgrade" --for 2h

			# Pause every lock in the namespace. Standbys and pods that start under a lock then wait too.
			kubectl distlock pause --all --reason "database upgrade"`),
		Args:              checkNamesOrAll,
		ValidArgsFunction: p.CompleteLocks(-1),
		RunE:              p.RunE(o.run),
	}
	cmd.Flags().StringVar(&o.reason, "reason", "", "Why the lock is paused. Required.")
	cmd.Flags().BoolVar(&o.all, "all", false, "Pause all locks in the namespace, except for per-key locks.")
	cli.DurationFlag(cmd, &o.duration, "for", 0, "Resume after this time. By default, the pause lasts until resume.")
	cli.Restrict(cmd, "for", "must be from 1m to 30d", func() bool { return o.duration >= time.Minute && o.duration <= 30*24*time.Hour })
	return cmd
}

// checkNamesOrAll requires either names or --all.
func checkNamesOrAll(cmd *cobra.Command, names []string) error {
	all, err := cmd.Flags().GetBool("all")
	switch {
	case all && len(names) > 0:
		return fmt.Errorf("--all: cannot be combined with the name %q: use only one", names[0])
	case !all && len(names) == 0:
		return errors.New("NAME: missing: name the locks, or use --all")
	}
	return err
}

func (o *pauseOptions) run(ctx context.Context, c *cli.Cluster, args []string) error {
	switch {
	case strings.TrimSpace(o.reason) == "":
		return cli.UsageError("--reason is required: it is shown to waiters")
	case utf8.RuneCountInString(o.reason) > diagnosis.MaxPauseReason:
		return cli.UsageError("--reason: %.40q...: shorten it to %d characters", o.reason, diagnosis.MaxPauseReason)
	}
	if i := slices.IndexFunc(args, protocol.IsMultiLock); i >= 0 {
		return cli.UsageError("NAME: %q: separate the locks with spaces", args[i])
	}
	locks, notFound := o.selectLocks(ctx, c, args)
	if len(locks) == 0 {
		return notFound
	}
	earlier, err := c.Pauses(ctx)
	if err != nil {
		return err
	}
	// Request every pause before waiting for any, so that a slow lock does not leave the others open.
	me := claimant.FindCaller(ctx, c)
	var claims []*v1alpha1.LockClaim
	notRequested := cli.ForEach(c.Plugin, locks, func(l *v1alpha1.DistLock) error {
		claim, err := o.request(ctx, c, l, me)
		if err == nil {
			claims = append(claims, claim)
		}
		return err
	})
	deadline := time.Now().Add(diagnosis.ResponseTime)
	notInEffect := cli.ForEach(c.Plugin, claims, func(claim *v1alpha1.LockClaim) error {
		timeout := max(time.Until(deadline), claimant.ResponseWarningDelay)
		inTime, cancel := context.WithTimeoutCause(ctx, timeout, notPausedError(c, claim))
		defer cancel()
		return completePause(inTime, c, me, claim, earlier[claim.Spec.LockName])
	})
	if o.all {
		warnAboutStartups(ctx, c, claims)
	}
	return cmp.Or(notFound, notRequested, notInEffect)
}

// warnAboutStartups warns about each pause of a lock that pods have recently started under.
func warnAboutStartups(ctx context.Context, c *cli.Cluster, pauses []*v1alpha1.LockClaim) {
	startupLocks, err := c.Inspector().StartupLocks(ctx, c.Namespace)
	if err != nil {
		c.Infof("warning: cannot tell whether pods start under the paused locks: %v", err)
	}
	for _, pause := range pauses {
		if name := pause.Spec.LockName; startupLocks.Has(name) {
			c.Infof("warning: pods start under DistLock %q, so new and drained pods cannot start during the pause; to let them start, run %s", name, c.Suggest("resume", name))
		}
	}
}

// selectLocks returns the locks to pause, even after an error for some of them.
func (o *pauseOptions) selectLocks(ctx context.Context, c *cli.Cluster, names []string) ([]*v1alpha1.DistLock, error) {
	if !o.all {
		return namedLocks(ctx, c, names)
	}
	isOrdinary := func(l metav1.Object) bool { return protocol.ParentRef(l.(*v1alpha1.DistLock)) == nil }
	locks, err := inspect.List[*v1alpha1.DistLock](ctx, c, &v1alpha1.DistLockList{}, isOrdinary, c.NamespaceOption(false))
	if err == nil && len(locks) == 0 {
		err = cli.ExitWith(cli.ExitNoLock, "--all: no DistLocks found%s: select another with -n", c.ScopeSuffix(false))
	}
	return locks, err
}

// namedLocks returns each named lock once, and reports those that it can't read.
func namedLocks(ctx context.Context, c *cli.Cluster, names []string) ([]*v1alpha1.DistLock, error) {
	var locks []*v1alpha1.DistLock
	seen := sets.New[string]()
	failed := cli.ForEach(c.Plugin, names, func(name string) error {
		l, err := c.LockToAcquire(ctx, name)
		if err == nil && !seen.Has(l.Name) {
			seen.Insert(l.Name)
			locks = append(locks, l)
		}
		return err
	})
	return locks, failed
}

// request creates the claim that pauses a lock.
func (o *pauseOptions) request(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock, me claimant.Caller) (*v1alpha1.LockClaim, error) {
	switch {
	case l.Spec.Hub != nil:
		return nil, cli.UsageError("DistLock %q is not paused, because hub %s grants it: pause it there, with --context", l.Name, l.Spec.Hub.Name)
	case l.Spec.PerKey:
		return nil, cli.UsageError("DistLock %q is not paused, because that would not pause its per-key locks: pause a key, such as %[1]s.KEY; kubectl distlock key %[1]s KEY prints its name", l.Name)
	}
	claim := protocol.PauseClaim(c.Key(l.Name), o.reason, o.duration)
	claim.Name = claimant.NewClaimName(protocol.PausePrefix + l.Name)
	me.Annotate(claim)
	claim, err := claimant.CreateClaim(ctx, c, claim)
	if err != nil {
		return nil, fmt.Errorf("pausing DistLock %q: %w", l.Name, err)
	}
	return claim, nil
}

// splitPauses returns the pauses that match, and the others.
func splitPauses(pauses []*v1alpha1.LockClaim, match func(*v1alpha1.LockClaim) bool) (matching, others []*v1alpha1.LockClaim) {
	for _, pause := range pauses {
		if match(pause) {
			matching = append(matching, pause)
		} else {
			others = append(others, pause)
		}
	}
	return matching, others
}

// completePause waits until a pause is in effect, and then ends the caller's earlier pauses of the lock.
func completePause(ctx context.Context, c *cli.Cluster, me claimant.Caller, claim *v1alpha1.LockClaim, earlier []*v1alpha1.LockClaim) error {
	own, others := splitPauses(earlier, me.Created)
	if err := awaitPause(ctx, c, claim, own, others); err != nil {
		return err
	}
	for _, old := range own {
		if err := claimant.DeleteClaim(ctx, c, old); err != nil {
			return err
		}
		c.Infof("replaced an earlier pause: %s was %s", old.Spec.LockName, diagnosis.PauseText(old))
	}
	return c.Printf("distlock.distlock.dev/%s %s", claim.Spec.LockName, diagnosis.PauseText(claim))
}

// awaitPause waits until the lock's status puts a pause before all waiters, so that no client can pass it. own and others are the
// earlier pauses of the caller and of everyone else.
func awaitPause(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim, own, others []*v1alpha1.LockClaim) error {
	name, owner := claim.Spec.LockName, protocol.ClaimOwner(claim.UID)
	pauses := sets.New(owner)
	for _, old := range slices.Concat(own, others) {
		pauses.Insert(protocol.ClaimOwner(old.UID))
	}
	return c.Follow(ctx, &v1alpha1.DistLockList{}, func(found runtime.Object) bool {
		l, exists := found.(*v1alpha1.DistLock)
		if !exists {
			return false
		}
		position, _ := protocol.PositionIn(l.Status, owner)
		next := position > 0 && !slices.ContainsFunc(l.Status.Queue[:position], func(w v1alpha1.Waiter) bool { return !pauses.Has(w.Owner) })
		if next && len(l.Status.Holders) > 0 && !pauses.Has(l.Status.Holders[0].Owner) {
			first := firstInQueue(l, claim, others)
			c.Infof("still held by %s; to wait until all holders have finished, run %s",
				progress.Holder(l), c.SuggestKubectl("wait", "lockclaim/"+first.Name, "--for=condition=Granted", "--timeout=1h"))
		}
		_, holds := protocol.State{Status: l.Status}.Hold(owner)
		return holds || next
	}, c.NameSelector(name))
}

// firstInQueue returns the pause that is granted when the holders have finished: the first of others that is queued before claim, or
// else claim.
func firstInQueue(l *v1alpha1.DistLock, claim *v1alpha1.LockClaim, others []*v1alpha1.LockClaim) *v1alpha1.LockClaim {
	pauses := append(slices.Clone(others), claim)
	for _, w := range l.Status.Queue {
		for _, pause := range pauses {
			if w.Owner == protocol.ClaimOwner(pause.UID) {
				return pause
			}
		}
	}
	return claim
}

// notPausedError reports a pause that is not in effect. Its remedy deletes only that pause, because resume would also end
// an earlier one.
func notPausedError(c *cli.Cluster, claim *v1alpha1.LockClaim) error {
	return cli.ExitWith(cli.ExitFailed,
		"DistLock %q is not paused yet: LockClaim %s has not reached the head of the queue. To find out why, run %s; to cancel, run %s",
		claim.Spec.LockName, claim.Name, c.Suggest("doctor"), claimant.DeleteCommand(c, claim))
}
