package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

func resumeCommand(p *cli.Plugin) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "resume [NAME...]",
		SuggestFor: []string{"unpause", "unblock", "uncordon"},
		Short:      "Resume granting a paused lock",
		Long: `End your pauses of a lock. The lock stays paused while someone else is pausing it, and the command says who.

If you have no pause, the command ends those that were made with your credentials, as by an earlier pipeline
run. If there are only pauses of other users, it asks on a terminal. Otherwise it exits with code 64, and prints
the commands that end them.`,
		Example: cli.Examples(`
			kubectl distlock resume ledger
			# End every pause in the namespace
			kubectl distlock resume --all`),
		Args:              checkNamesOrAll,
		ValidArgsFunction: p.CompleteLocks(-1),
		RunE:              p.RunE(resume),
	}
	cmd.Flags().Bool("all", false, "Resume all paused locks in the namespace, including those paused by other users.")
	return cmd
}

// resume ends the caller's pauses of the named locks, or every pause if there are no names.
func resume(ctx context.Context, c *cli.Cluster, names []string) error {
	pauses, err := c.Pauses(ctx)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		me := claimant.FindCaller(ctx, c)
		locks, notFound := namedLocks(ctx, c, names)
		failed := cli.ForEach(c.Plugin, locks, func(l *v1alpha1.DistLock) error { return resumeLock(ctx, c, me, l.Name, pauses[l.Name]) })
		return cmp.Or(notFound, failed)
	}
	if len(pauses) == 0 {
		c.Infof("no DistLock is paused%s", c.ScopeSuffix(false))
	}
	paused := slices.Sorted(maps.Keys(pauses))
	return cli.ForEach(c.Plugin, paused, func(name string) error { return endPauses(ctx, c, name, pauses[name], nil) })
}

// resumeLock ends the pauses that the caller means by naming a lock.
func resumeLock(ctx context.Context, c *cli.Cluster, me claimant.Caller, lock string, pauses []*v1alpha1.LockClaim) error {
	if len(pauses) == 0 {
		c.Infof("DistLock %q is not paused in this cluster", lock)
		return nil
	}
	own, others := splitPauses(pauses, me.Created)
	if len(own) > 0 {
		return endPauses(ctx, c, lock, own, others)
	}
	sameCredentials, others := splitPauses(pauses, me.SharesCredentials)
	if len(sameCredentials) > 0 {
		for _, pause := range sameCredentials {
			c.Infof("ending a pause that was made with your credentials: %s is %s", lock, describePause(pause))
		}
		return endPauses(ctx, c, lock, sameCredentials, others)
	}
	if !c.CanConfirm() {
		return othersPausesError(c, lock, pauses)
	}
	confirmed, others := splitPauses(pauses, func(pause *v1alpha1.LockClaim) bool {
		c.Infof("DistLock %q is %s", lock, describePause(pause))
		return c.Confirm("That is not you. End the pause anyway?")
	})
	if len(confirmed) == 0 {
		return cli.ExitWith(cli.ExitFailed, "DistLock %q is still paused", lock)
	}
	return endPauses(ctx, c, lock, confirmed, others)
}

// othersPausesError gives the commands that end other users' pauses. They name each claim, so that they can't end a later pause.
func othersPausesError(c *cli.Cluster, lock string, pauses []*v1alpha1.LockClaim) error {
	var advice strings.Builder
	for _, pause := range pauses {
		fmt.Fprintf(&advice, "\nIt is %s. Once that maintenance is over, run:\n  %s", describePause(pause), claimant.DeleteCommand(c, pause))
	}
	return cli.UsageError("DistLock %q is not resumed, because you have not paused it.%s", lock, advice.String())
}

// endPauses ends some pauses of a lock, and reports the remaining ones.
func endPauses(ctx context.Context, c *cli.Cluster, lock string, ending, remaining []*v1alpha1.LockClaim) error {
	if err := cli.ForEach(c.Plugin, ending, func(pause *v1alpha1.LockClaim) error { return claimant.DeleteClaim(ctx, c, pause) }); err != nil {
		return err
	}
	if len(remaining) == 0 {
		return c.Printf("distlock.distlock.dev/%s resumed", lock)
	}
	return cli.ForEach(c.Plugin, remaining, func(pause *v1alpha1.LockClaim) error {
		return c.Printf("distlock.distlock.dev/%s still %s", lock, describePause(pause))
	})
}

// describePause says why and by whom a lock is paused.
func describePause(pause *v1alpha1.LockClaim) string {
	return diagnosis.PauseText(pause) + attribution.Details(lockclaim.AttributionOf(pause))
}
