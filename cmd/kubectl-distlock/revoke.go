package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type revokeOptions struct {
	now bool
	all bool
}

func (p *plugin) revokeCommand() *cobra.Command {
	o := &revokeOptions{}
	cmd := &cobra.Command{
		Use:        "revoke NAME [OWNER]",
		SuggestFor: []string{"force-unlock", "break", "steal", "kill", "cancel"},
		Short:      "Revoke a hold",
		Long: `Ask a holder to stop. The hold can no longer be renewed, and ends when the holder has stopped:

  Job          It is suspended and requeued. The hold ends when its pods have terminated.
  LockClaim    Its Granted condition becomes False. The hold ends when the claim is deleted.
  Application  It is notified by its next renewal. The hold ends on release or lease expiry.

OWNER is the owner string, or a name such as Job/nightly. It is optional if there is one holder.
Revoking a hold that has ended or is already revoked succeeds.

--now affects only Jobs and never force-deletes pods. For pods on an unreachable node, see
docs/operations/troubleshooting.md.`,
		Example: examples(`
			kubectl distlock revoke ledger
			# Revoke one of several Shared holds
			kubectl distlock revoke builders Job/build-1234
			# Shorten a long grace period
			kubectl distlock revoke ledger --now`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeHolders,
		RunE:              p.verb(o.run),
	}
	cmd.Flags().BoolVar(&o.now, "now", false, "Reduce the grace period of the Job's pods to one second.")
	cmd.Flags().BoolVar(&o.all, "all", false, "Revoke all holds.")
	p.addDryRun(cmd)
	return cmd
}

func (o *revokeOptions) run(ctx context.Context, c *cluster, args []string) error {
	l, err := c.lock(ctx, args[0])
	if err != nil {
		return err
	}
	chosen, err := o.choose(l, args[1:])
	if err != nil {
		return err
	}
	if len(chosen) == 0 {
		c.say("DistLock %q has no holder in this cluster: nothing to revoke%s", l.Name, othersOf(l))
	}
	for _, h := range chosen {
		if err := o.revoke(ctx, c, l, h); err != nil {
			return err
		}
	}
	return nil
}

// choose returns the holds that the arguments name.
func (o *revokeOptions) choose(l *v1alpha1.DistLock, owner []string) ([]v1alpha1.Hold, error) {
	holds, names := l.Status.Holders, orNone(strings.Join(holderNames(l), ", "))
	switch {
	case o.all && len(owner) > 0:
		return nil, usageError("--all: cannot go with an OWNER: leave out one of the two")
	case len(owner) > 0:
		found := slices.DeleteFunc(slices.Clone(holds), func(h v1alpha1.Hold) bool { return !isMeant(owner[0], h) })
		switch {
		case len(found) == 0:
			return nil, exitWith(exitFailed, "OWNER: %q does not hold DistLock %q; its holders are: %s%s", owner[0], l.Name, names, othersOf(l))
		case len(found) > 1 && found[0].Ref == nil:
			return nil, usageError("OWNER: %q has %d holds on DistLock %q: name one of %s", owner[0], len(found), l.Name, names)
		}
		return found, nil
	case len(holds) > 1 && !o.all:
		return nil, usageError("OWNER: DistLock %q has %d holders: name one of %s, or give --all", l.Name, len(holds), names)
	}
	return holds, nil
}

// othersOf says where to revoke the holds of other clusters, if a lock lives in a hub.
func othersOf(l *v1alpha1.DistLock) string {
	if l.Spec.Hub == nil {
		return ""
	}
	return "; if another cluster holds it, revoke that in hub " + l.Spec.Hub.Name
}

// isMeant reports whether an argument names a holder: by its owner, as list prints it, or as -o
// name prints its object.
func isMeant(given string, h v1alpha1.Hold) bool {
	resource, name, _ := strings.Cut(given, "/")
	kind, _, _ := strings.Cut(resource, ".")
	shown := nameOf(h.Owner, h.Ref)
	return given == h.Owner || strings.EqualFold(given, shown) || h.Ref != nil && strings.EqualFold(kind+"/"+name, shown)
}

func (o *revokeOptions) revoke(ctx context.Context, c *cluster, l *v1alpha1.DistLock, h v1alpha1.Hold) error {
	who := nameOf(h.Owner, h.Ref)
	revoked, err := c.setRevoked(ctx, l, h)
	if err != nil {
		return err
	}
	if !revoked {
		c.say("the hold of %s with token %d has ended already: nothing to revoke", who, h.FencingToken)
		return nil
	}
	if err := c.print("distlock.distlock.dev/%s: revoked the hold of %s with token %d%s", l.Name, who, h.FencingToken, c.dryRunNote()); err != nil || c.dryRunNote() != "" {
		return err
	}
	c = c.beside(h)
	if o.now && h.Ref != nil && h.Ref.Kind == "Job" {
		switch job, err := c.jobBehind(ctx, h); {
		case err != nil:
			return err
		case job != nil:
			return c.endPodsSoon(ctx, h)
		}
	}
	next, err := c.afterRevocation(ctx, h)
	if next != "" {
		c.say("%s", next)
	}
	return err
}

// afterRevocation says when the lock goes on, now that a hold is revoked.
func (c *cluster) afterRevocation(ctx context.Context, h v1alpha1.Hold) (string, error) {
	who := nameOf(h.Owner, h.Ref)
	switch {
	case h.Ref != nil && h.Ref.Kind == "Job":
		job, err := c.jobBehind(ctx, h)
		switch {
		case apierrors.IsForbidden(err):
			return who + " is suspended, and the lock goes on when its pods have ended", nil
		case err != nil:
			return "", err
		case job == nil:
			return who + " is deleted, and does not wait again; the lock goes on when no pod of it can run any more (see describe)", nil
		}
		return who + " is suspended, and the lock goes on when its pods have ended; it waits again, at the end of the queue", nil
	case h.LeaseDurationSeconds != nil:
		return "the lock goes on when " + who + " releases it, or its lease is over", nil
	case h.Ref != nil:
		claim := &v1alpha1.LockClaim{}
		if c.Get(ctx, c.key(h.Ref.Name), claim) == nil && claim.Annotations[v1alpha1.ForAnnotation] != "" {
			return fmt.Sprintf("the lock goes on when cluster %s has stopped %s; it deletes the claim itself. If kubectl distlock fleet says that the cluster is lost, see docs/tasks/multi-cluster.md", c.namespace, claim.Annotations[v1alpha1.ForAnnotation]), nil
		}
		return "the lock goes on when the claim is deleted: make sure that its work has stopped, then " + deleteCommand(c.namespace, h.Ref.Name), nil
	}
	return "", nil
}

// setRevoked revokes this very hold, and no later one of the same owner. It reports whether
// the hold was still there.
func (c *cluster) setRevoked(ctx context.Context, l *v1alpha1.DistLock, h v1alpha1.Hold) (holds bool, err error) {
	err = c.changeLock(ctx, l.Name, func(live *v1alpha1.DistLock) (bool, error) {
		before, err := protocol.StateOf(live)
		if err != nil {
			return false, err
		}
		now, there := before.Hold(h.Owner)
		if holds = there && live.UID == l.UID && now.FencingToken == h.FencingToken; !holds {
			return false, nil
		}
		next, err := before.Revoke(h.Owner, time.Now())
		live.Status = next.Status
		return next.Differs(before), err
	})
	return holds, err
}
