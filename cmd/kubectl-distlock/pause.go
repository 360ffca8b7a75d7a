package main

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/acquisition"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type pauseOptions struct {
	reason   string
	duration time.Duration
}

func pauseCommand(p *cli.Plugin) *cobra.Command {
	o := &pauseOptions{}
	cmd := &cobra.Command{
		Use:        "pause NAME",
		SuggestFor: []string{"block", "freeze", "drain", "cordon", "suspend"},
		Short:      "Stop granting a lock, for maintenance",
		Long: `Stop granting a lock. Current holders finish, and waiters keep their order and see the reason.

The pause is an exclusive LockClaim at the head of the queue. The command returns when the pause is in
effect, which can be before the holders have finished. Pausing again replaces the reason and duration.`,
		Example: cli.Examples(`
			kubectl distlock pause ledger --reason "database upgrade"

			# Resume automatically two hours from now
			kubectl distlock pause ledger --reason "database upgrade" --for 2h`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(1),
		RunE:              p.RunE(o.run),
	}
	cmd.Flags().StringVar(&o.reason, "reason", "", "Why the lock is paused. Required.")
	cli.DurationFlag(cmd, &o.duration, "for", 0, "Resume after this time. By default, the pause lasts until resume.")
	cli.Restrict(cmd, "for", "must be from 1m to 30d", func() bool { return o.duration >= time.Minute && o.duration <= 30*24*time.Hour })
	return cmd
}

func (o *pauseOptions) run(ctx context.Context, c *cli.Cluster, args []string) error {
	switch {
	case strings.TrimSpace(o.reason) == "":
		return cli.UsageError("--reason is required: it is shown to waiters")
	case utf8.RuneCountInString(o.reason) > diagnosis.MaxPauseReason:
		return cli.UsageError("--reason: %.40q...: shorten it to %d characters", o.reason, diagnosis.MaxPauseReason)
	case protocol.IsMultiLock(args[0]):
		return cli.UsageError("NAME: %q: pause one lock at a time", args[0])
	}
	l, err := c.LockToAcquire(ctx, args[0])
	switch {
	case err != nil:
		return err
	case l.Spec.Hub != nil:
		return cli.UsageError("NAME: DistLock %q is granted by hub %s: pause it there, with --context", l.Name, l.Spec.Hub.Name)
	case l.Spec.PerKey:
		return cli.UsageError("NAME: pausing DistLock %q would not pause its per-key locks: pause a key, such as %[1]s.KEY; kubectl distlock key %[1]s KEY prints its name", l.Name)
	}
	earlier, err := acquisition.PausesOf(ctx, c, l.Name)
	if err != nil {
		return err
	}
	claim := protocol.PauseClaim(c.Key(l.Name), o.reason, o.duration)
	claim.Name = acquisition.NewClaimName(protocol.PausePrefix + l.Name)
	protocol.Annotate(claim, (&acquisition.AttributionFlags{}).Attribution(ctx, c))
	if claim, err = acquisition.CreateClaim(ctx, c, claim); err != nil {
		return err
	}
	if err := awaitPause(ctx, c, claim, earlier); err != nil {
		return err
	}
	if err := cli.ForEach(c.Plugin, earlier, func(old *v1alpha1.LockClaim) error { return acquisition.DeleteClaim(ctx, c, old) }); err != nil {
		return err
	}
	return c.Printf("distlock.distlock.dev/%s %s", l.Name, diagnosis.PauseText(claim))
}

// awaitPause waits until the lock's status puts a pause before all waiters, so that no client can pass it.
func awaitPause(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim, earlier []*v1alpha1.LockClaim) error {
	name, owner := claim.Spec.LockName, protocol.ClaimOwner(claim.UID)
	ctx, cancel := context.WithTimeoutCause(ctx, diagnosis.ResponseTime, notPausedError(c, claim))
	defer cancel()
	pauses := sets.New(owner)
	for _, old := range earlier {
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
			c.Infof("still held by %s; to wait until all holders have finished, run %s",
				acquisition.Holder(l), c.SuggestKubectl("wait", "lockclaim/"+claim.Name, "--for=condition=Granted", "--timeout=1h"))
		}
		_, holds := protocol.State{Status: l.Status}.Hold(owner)
		return holds || next
	}, c.NameSelector(name))
}

// notPausedError reports a pause that is not in effect. Its remedy deletes only that pause, because resume would also end
// an earlier one.
func notPausedError(c *cli.Cluster, claim *v1alpha1.LockClaim) error {
	return cli.ExitWith(cli.ExitFailed,
		"DistLock %q is not paused yet: LockClaim %s has not reached the head of the queue. To find out why, run %s; to cancel, run %s",
		claim.Spec.LockName, claim.Name, c.Suggest("doctor"), acquisition.DeleteCommand(c, claim))
}

func resumeCommand(p *cli.Plugin) *cobra.Command {
	return &cobra.Command{
		Use:               "resume NAME",
		SuggestFor:        []string{"unpause", "unblock", "uncordon"},
		Short:             "Resume granting a paused lock",
		Example:           cli.Examples(`kubectl distlock resume ledger`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(1),
		RunE:              p.RunE(resume),
	}
}

func resume(ctx context.Context, c *cli.Cluster, args []string) error {
	l, err := c.LockToAcquire(ctx, args[0])
	if err != nil {
		return err
	}
	pauses, err := acquisition.PausesOf(ctx, c, l.Name)
	if err != nil {
		return err
	}
	if len(pauses) == 0 {
		c.Infof("DistLock %q is not paused in this cluster", l.Name)
		return nil
	}
	if err := cli.ForEach(c.Plugin, pauses, func(claim *v1alpha1.LockClaim) error { return acquisition.DeleteClaim(ctx, c, claim) }); err != nil {
		return err
	}
	return c.Printf("distlock.distlock.dev/%s resumed", l.Name)
}
