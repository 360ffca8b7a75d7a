package main

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type pauseOptions struct {
	reason   string
	duration time.Duration
}

func (p *plugin) pauseCommand() *cobra.Command {
	o := &pauseOptions{}
	cmd := &cobra.Command{
		Use:        "pause NAME",
		SuggestFor: []string{"block", "freeze", "drain", "cordon", "suspend"},
		Short:      "Stop granting a lock, for maintenance",
		Long: `Stop granting a lock. Current holders finish, and waiters keep their order and see the reason.

The pause is an exclusive LockClaim at the head of the queue. The command returns when the pause is in
effect, which can be before the holders have finished. Pausing again replaces the reason and duration.`,
		Example: examples(`
			kubectl distlock pause ledger --reason "database upgrade"

			# Resume automatically two hours from now
			kubectl distlock pause ledger --reason "database upgrade" --for 2h`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE:              p.verb(o.run),
	}
	cmd.Flags().StringVar(&o.reason, "reason", "", "Why the lock is paused. Required.")
	durationFlag(cmd, &o.duration, "for", 0, "Resume after this time. By default, the pause lasts until resume.")
	restrict(cmd, "for", "must be from 1m to 30d", func() bool { return o.duration >= time.Minute && o.duration <= 30*24*time.Hour })
	return cmd
}

func (o *pauseOptions) run(ctx context.Context, c *cluster, args []string) error {
	switch {
	case strings.TrimSpace(o.reason) == "":
		return usageError("--reason is required: it is shown to waiters")
	case utf8.RuneCountInString(o.reason) > diagnosis.MaxPauseReason:
		return usageError("--reason: %.40q...: shorten it to %d characters", o.reason, diagnosis.MaxPauseReason)
	case protocol.IsMultiLock(args[0]):
		return usageError("NAME: %q: pause one lock at a time", args[0])
	}
	l, err := c.lockToTake(ctx, args[0])
	switch {
	case err != nil:
		return err
	case l.Spec.Hub != nil:
		return usageError("NAME: DistLock %q is granted by hub %s: pause it there, with --context", l.Name, l.Spec.Hub.Name)
	case l.Spec.PerKey:
		return usageError("NAME: pausing DistLock %q would not pause its per-key locks: pause a key, such as %[1]s.KEY; kubectl distlock key %[1]s KEY prints its name", l.Name)
	}
	earlier, err := c.pausesOf(ctx, l.Name)
	if err != nil {
		return err
	}
	claim := protocol.PauseClaim(c.key(l.Name), o.reason, o.duration)
	claim.Name = newClaimName(protocol.PausePrefix + l.Name)
	if claim, err = c.createClaim(ctx, claim); err != nil {
		return err
	}
	if err := c.awaitPause(ctx, claim, earlier); err != nil {
		return err
	}
	if err := forEach(c.plugin, earlier, func(old *v1alpha1.LockClaim) error { return c.deleteClaim(ctx, old) }); err != nil {
		return err
	}
	return c.print("distlock.distlock.dev/%s %s", l.Name, diagnosis.PauseText(claim))
}

// awaitPause waits until the lock's status puts a pause before all waiters, so that no client can pass it.
func (c *cluster) awaitPause(ctx context.Context, claim *v1alpha1.LockClaim, earlier []*v1alpha1.LockClaim) error {
	name, owner := claim.Spec.LockName, protocol.ClaimOwner(claim.UID)
	ctx, cancel := context.WithTimeoutCause(ctx, diagnosis.ResponseTime, exitWith(exitFailed,
		"DistLock %q is not paused yet: LockClaim %s has not reached the head of the queue. Run kubectl distlock doctor, or cancel with kubectl distlock resume", name, claim.Name))
	defer cancel()
	pauses := sets.New(owner)
	for _, old := range earlier {
		pauses.Insert(protocol.ClaimOwner(old.UID))
	}
	return c.follow(ctx, &v1alpha1.DistLockList{}, func(found runtime.Object) bool {
		l, exists := found.(*v1alpha1.DistLock)
		if !exists {
			return false
		}
		position, _ := protocol.PlaceIn(l.Status, owner)
		next := position > 0 && !slices.ContainsFunc(l.Status.Queue[:position], func(w v1alpha1.Waiter) bool { return !pauses.Has(w.Owner) })
		if next && len(l.Status.Holders) > 0 && !pauses.Has(l.Status.Holders[0].Owner) {
			c.say("still held by %s; to wait until all holders have finished, run kubectl wait -n %s lockclaim/%s --for=condition=Granted --timeout=1h", holder(l), c.namespace, claim.Name)
		}
		_, holds := protocol.State{Status: l.Status}.Hold(owner)
		return holds || next
	}, c.only(name))
}

func (c *cluster) pausesOf(ctx context.Context, lock string) ([]*v1alpha1.LockClaim, error) {
	return inspect.List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, func(o metav1.Object) bool {
		claim := o.(*v1alpha1.LockClaim)
		return claim.Spec.LockName == lock && protocol.IsPause(claim)
	}, c.in(false))
}

func (p *plugin) resumeCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "resume NAME",
		SuggestFor:        []string{"unpause", "unblock", "uncordon"},
		Short:             "Resume granting a paused lock",
		Example:           examples(`kubectl distlock resume ledger`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE:              p.verb(resume),
	}
}

func resume(ctx context.Context, c *cluster, args []string) error {
	l, err := c.lockToTake(ctx, args[0])
	if err != nil {
		return err
	}
	pauses, err := c.pausesOf(ctx, l.Name)
	if err != nil {
		return err
	}
	if len(pauses) == 0 {
		c.say("DistLock %q is not paused in this cluster", l.Name)
		return nil
	}
	if err := forEach(c.plugin, pauses, func(claim *v1alpha1.LockClaim) error { return c.deleteClaim(ctx, claim) }); err != nil {
		return err
	}
	return c.print("distlock.distlock.dev/%s resumed", l.Name)
}

// withPauseReason adds the reason to a waiter's standing if a pause holds the lock.
func (c *cluster) withPauseReason(ctx context.Context, s standing, name string) standing {
	if !strings.HasPrefix(s.holder, "LockClaim/"+protocol.PausePrefix) {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the waiter can't accept a grant meanwhile
	defer cancel()
	if pauses, _ := c.pausesOf(ctx, name); len(pauses) > 0 {
		s.note = diagnosis.PauseText(pauses[0])
	}
	return s
}
