package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type revokeOptions struct {
	now  bool
	all  bool
	fail bool
}

func (p *plugin) revokeCommand() *cobra.Command {
	o := &revokeOptions{}
	cmd := &cobra.Command{
		Use:        "revoke NAME [OWNER]",
		SuggestFor: []string{"force-unlock", "break", "steal", "kill", "cancel"},
		Short:      "Revoke a hold",
		Long: `Revoke a hold. It can no longer be renewed, and ends when the holder has stopped:

  Job          It is requeued, or fails with --fail. The hold ends when its pods have terminated.
  LockClaim    Its Granted condition becomes False. The hold ends when the claim is deleted.
  Application  It is notified at its next renewal. The hold ends on release or lease expiry.

OWNER is the Holder or Owner column of describe, such as Job/nightly. It is optional
if there is one holder.
Revoking a hold that has ended or is already revoked succeeds.

--now affects only Jobs and never force-deletes pods. For pods on an unreachable node, see
docs/operations/troubleshooting.md.`,
		Example: examples(`
			kubectl distlock revoke ledger
			# Revoke one of several Shared holds
			kubectl distlock revoke builders Job/build-1234
			# Fail a hung Job instead of requeueing it
			kubectl distlock revoke ledger --fail

			# Shorten a long grace period
			kubectl distlock revoke ledger --now`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeHolders,
		RunE:              p.verb(o.run),
	}
	cmd.Flags().BoolVar(&o.now, "now", false, "Reduce the grace period of the Job's pods to one second.")
	cmd.Flags().BoolVar(&o.all, "all", false, "Revoke all holds.")
	cmd.Flags().BoolVar(&o.fail, "fail", false, "Fail the Job instead of requeueing it.")
	p.addDryRun(cmd)
	return cmd
}

func (o *revokeOptions) run(ctx context.Context, c *cluster, args []string) error {
	l, err := c.lock(ctx, args[0])
	if err != nil {
		return err
	}
	u, _ := c.quietInspector().Usage(ctx, l) // only for the names of member clusters' Jobs
	chosen, err := o.choose(u, args[1:])
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(chosen, func(h v1alpha1.Hold) bool { return !diagnosis.IsJob(h) }); o.fail && i >= 0 {
		return usageError("--fail: %s is not a Job in this cluster: omit --fail, or name a Job", u.Name(chosen[i].Owner, chosen[i].Ref))
	}
	if len(chosen) == 0 {
		c.say("DistLock %q has no holder in this cluster: nothing to revoke%s", l.Name, othersOf(l))
	}
	for _, h := range chosen {
		if err := o.revoke(ctx, c, u, h); err != nil {
			return err
		}
	}
	return nil
}

// choose returns the holds that the arguments name.
func (o *revokeOptions) choose(u *diagnosis.Usage, owner []string) ([]v1alpha1.Hold, error) {
	l := u.Lock
	holds, names := l.Status.Holders, orNone(strings.Join(holderNames(u), ", "))
	switch {
	case o.all && len(owner) > 0:
		return nil, usageError("--all: cannot be combined with OWNER: use only one")
	case len(owner) > 0:
		found := slices.DeleteFunc(slices.Clone(holds), func(h v1alpha1.Hold) bool { return !isMeant(u, owner[0], h) })
		switch {
		case len(found) == 0:
			return nil, exitWith(exitFailed, "OWNER: %q does not hold DistLock %q; its holders are: %s%s", owner[0], l.Name, names, othersOf(l))
		case len(found) > 1:
			return nil, usageError("OWNER: %q matches %d holders of DistLock %q: name one of %s", owner[0], len(found), l.Name, names)
		}
		return found, nil
	case len(holds) > 1 && !o.all:
		return nil, usageError("OWNER: DistLock %q has %d holders: name one of %s, or use --all", l.Name, len(holds), names)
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
func isMeant(u *diagnosis.Usage, given string, h v1alpha1.Hold) bool {
	resource, name, _ := strings.Cut(given, "/")
	kind, _, _ := strings.Cut(resource, ".")
	return given == h.Owner || h.Ref != nil && given == h.Ref.Name || strings.EqualFold(given, u.Name(h.Owner, h.Ref)) ||
		h.Ref != nil && protocol.MatchesName(strings.ToLower(kind+"/"+name), strings.ToLower(qualifiedName(u, h)))
}

func (o *revokeOptions) revoke(ctx context.Context, c *cluster, u *diagnosis.Usage, h v1alpha1.Hold) (err error) {
	name := printable.Line(u.Name(h.Owner, h.Ref))
	if c.dryRun != dryRunClient {
		err = c.inspector().Revoke(ctx, u.Lock, h, o.fail)
	}
	if errors.Is(err, inspect.ErrHoldEnded) {
		c.say("the hold of %s with token %d has already ended: nothing to revoke", name, h.FencingToken)
		return nil
	}
	if err != nil {
		return err
	}
	if err := c.print("distlock.distlock.dev/%s: revoked the hold of %s with token %d%s", u.Key.Name, name, h.FencingToken, c.dryRunNote()); err != nil || c.dryRunNote() != "" {
		return err
	}
	c.say("%s", c.inspector().AfterRevocation(ctx, c.namespace, h, o.fail || protocol.State{Status: u.Lock.Status}.FailReason(h) != ""))
	if overdue := u.Overdue(time.Now()); overdue != "" {
		c.say("the controller is not serving this lock (%s): run kubectl distlock doctor", overdue)
	}
	if !o.now || !diagnosis.IsJob(h) {
		return nil
	}
	inJobNamespace := *c
	inJobNamespace.namespace = protocol.NamespaceOf(h.Ref, c.namespace)
	return inJobNamespace.endPodsSoon(ctx, h)
}
