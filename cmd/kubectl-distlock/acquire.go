package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// answerTime is how long --no-wait waits for the controller to say whether the lock is free.
const answerTime = 15 * time.Second

// answerIsLate is when the user is told that the controller has not answered yet.
const answerIsLate = 3 * time.Second

// podEnv has the uid of the pod in which this runs. In some namespaces, the claims of a pod must
// have it in their names (config/policy/guard-claims.yaml).
const podEnv = "POD_UID"

// formatShell is the output that a shell evaluates.
const formatShell = "sh"

type acquireOptions struct {
	lockFlags
	keyFlag
	claim  string
	format string
}

func (p *plugin) acquireCommand() *cobra.Command {
	o := &acquireOptions{}
	cmd := &cobra.Command{
		Use:     "acquire NAME",
		Aliases: []string{"lock"},
		Short:   "Acquire a lock from a script",
		Long: fmt.Sprintf(`Create a LockClaim, wait until it is granted, and print shell assignments for DISTLOCK_CLAIM,
DISTLOCK_NAME, DISTLOCK_FENCING_TOKEN and DISTLOCK_SLOT.

The claim holds the lock until it is released, even if the script crashes. Release it in a trap, or
use run instead. On a timeout or interruption, acquire deletes the claim. On failure, it prints
the shell command "(exit N)", so that eval fails with the same exit code.

Exit codes: %d lock not found, %d lock held (--no-wait), %d timed out (--wait), %d claim revoked or
deleted while waiting, %d+N interrupted by signal N.`, exitNoLock, exitHeld, exitTimedOut, exitLost, exitSignal),
		Example: examples(`
			# Acquire the lock and release it when the script exits
			lock=$(kubectl distlock acquire ledger) || exit
			eval "$lock"
			trap 'kubectl distlock release "$DISTLOCK_CLAIM"' EXIT
			# Wait up to ten minutes for two permits of a semaphore
			kubectl distlock acquire builders --wait 10m --permits 2
			# Fail if the lock is held
			kubectl distlock acquire ledger --no-wait -o json
			# Acquire both locks or neither
			kubectl distlock acquire disk,network`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE:              p.verb(o.run),
	}
	o.add(cmd)
	o.addKey(cmd)
	cmd.Flags().StringVar(&o.claim, "claim", "", "Name of the LockClaim. Defaults to the lock name plus a random suffix.")
	restrict(cmd, "claim", "must be lowercase letters, digits, - and .", func() bool { return o.claim == "" || len(validation.IsDNS1123Subdomain(o.claim)) == 0 })
	cmd.Flags().StringVarP(&o.format, "output", "o", formatShell, "Output format: sh (for eval), json, yaml or name.")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{formatShell, "json", "yaml", "name"}, noFiles))
	return cmd
}

// run leaves no claim behind unless it has printed it.
func (o *acquireOptions) run(ctx context.Context, c *cluster, args []string) error {
	printer, err := o.printer()
	if err != nil {
		return err
	}
	ctx, stop := cancelOnSignal(ctx)
	defer stop()
	names, err := o.lockName(args[0])
	if err == nil {
		names, err = o.findLocks(ctx, c, names)
	}
	if err != nil {
		return err
	}
	claim, err := c.createClaim(ctx, o.newClaim(c, names))
	if err != nil {
		return err
	}
	granted, err := o.waitForGrant(ctx, c, claim)
	if err = cmp.Or(err, context.Cause(ctx)); err == nil {
		err = printer.PrintObj(granted, c.Out)
	}
	if err != nil {
		return errors.Join(err, c.deleteClaim(ctx, claim))
	}
	if o.format == formatShell && printers.IsTerminal(c.stdout) {
		c.say("the lock is held until you release it: kubectl distlock release %s", handle(granted))
	}
	return nil
}

func (o *acquireOptions) newClaim(c *cluster, lock string) *v1alpha1.LockClaim {
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: cmp.Or(o.claim, newClaimName(lock))},
		Spec:       v1alpha1.LockClaimSpec{LockName: lock, Mode: o.mode(), Permits: o.wantedPermits()},
	}
	if o.ahead > 0 {
		claim.Spec.AheadSeconds = ptr.To(int32(o.ahead / time.Second)) //nolint:gosec // at most an hour
	}
	if o.noWait {
		claim.Spec.IfHeld = v1alpha1.SkipIfHeld
	}
	if o.permits > 0 {
		claim.Spec.Mode = ptr.To(v1alpha1.Shared)
	}
	return claim
}

// waitForGrant returns the claim when it is granted.
func (o *acquireOptions) waitForGrant(ctx context.Context, c *cluster, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	name := claim.Spec.LockName
	inTime, cancel := o.withTimeout(ctx, name)
	defer cancel()
	w := c.showProgress(inTime)
	defer w.stop()
	late := time.AfterFunc(answerIsLate, func() { w.tell(standing{what: name, note: "the controller has not responded yet"}) })
	defer late.Stop()
	var refusal error
	waits := false
	err := c.follow(inTime, &v1alpha1.LockClaimList{}, func(found runtime.Object) bool {
		now, there := found.(*v1alpha1.LockClaim)
		if !there {
			refusal = exitWith(exitLost, "LockClaim %q was deleted while waiting", claim.Name)
			return true
		}
		claim = now
		switch condition := grantedCondition(claim); {
		case condition == nil || waits && condition.Reason == v1alpha1.ReasonWaiting:
			return false
		case condition.Reason != v1alpha1.ReasonWaiting || o.noWait: // an old controller does not know spec.ifHeld
			refusal = c.refusalOf(ctx, claim, condition)
			return true
		default:
			late.Stop()
			waits = true
			c.warnIfNested(inTime, name)
			c.tellOfLocks(w, name, protocol.ClaimOwner(claim.UID))
			return false
		}
	}, c.only(claim.Name))
	switch {
	case err == nil || exitCode(err) != exitTimedOut:
	case !waits:
		err = fmt.Errorf("%w: the controller has not responded yet", err)
	default:
		err = fmt.Errorf("%w: %s", err, c.stateNow(ctx, name))
	}
	return claim, cmp.Or(refusal, err)
}

// warnIfNested warns about a wait for a hold that encloses this process. That is not an error, because
// a background process of the script can release an earlier claim.
func (c *cluster) warnIfNested(ctx context.Context, names string) {
	outer := enclosing.FromEnv("")
	for _, name := range protocol.LockNames(names) {
		if len(outer[name]) == 0 {
			continue
		}
		l, err := c.lock(ctx, name)
		if err == nil && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return outer.Include(l, h) }) {
			c.say("warning: this process is running under a hold of DistLock %q, so it might wait forever; to share that hold, use run --reentrant", name)
		}
	}
}

// withTimeout ends a context when --wait is over. With --no-wait it ends when the controller
// should have answered.
func (o *acquireOptions) withTimeout(ctx context.Context, lock string) (context.Context, context.CancelFunc) {
	switch {
	case o.noWait:
		return context.WithTimeoutCause(ctx, answerTime, exitWith(exitFailed,
			"the controller did not report within %s whether DistLock %q is free: run kubectl distlock doctor", answerTime, lock))
	case o.wait > 0:
		return context.WithTimeoutCause(ctx, o.wait, exitWith(exitTimedOut, "DistLock %q was not granted within %s", lock, o.wait))
	}
	return context.WithCancel(ctx)
}

// refusalOf is the error of a claim that does not wait any more. It is nil for one that is
// granted.
func (c *cluster) refusalOf(ctx context.Context, claim *v1alpha1.LockClaim, condition *metav1.Condition) error {
	if condition.Status == metav1.ConditionTrue {
		return nil
	}
	switch condition.Reason {
	case v1alpha1.ReasonLockHeld, v1alpha1.ReasonWaiting:
		return exitWith(exitHeld, "DistLock %q is %s", claim.Spec.LockName, c.stateNow(ctx, claim.Spec.LockName))
	case v1alpha1.ReasonLockNotFound:
		return exitWith(exitNoLock, "LockClaim %q: %s", claim.Name, condition.Message)
	case v1alpha1.ReasonTooManyPermits:
		return usageError("--permits: %s: request fewer, or raise spec.capacity or add to spec.slots", condition.Message)
	}
	return exitWith(exitLost, "LockClaim %q: %s", claim.Name, condition.Message)
}

// printer prints a claim as -o says.
func (o *acquireOptions) printer() (printers.ResourcePrinter, error) {
	if o.format != formatShell {
		return objectPrinter(genericclioptions.NewPrintFlags("").WithDefaultOutput(o.format))
	}
	return printers.ResourcePrinterFunc(func(o runtime.Object, w io.Writer) error {
		claim := o.(*v1alpha1.LockClaim)
		_, err := fmt.Fprintf(w, "export %s=%s\nexport %s=%s\nexport %s=%d\nexport %s=%s\n", claimEnv, handle(claim),
			v1alpha1.LockNameEnv, claim.Spec.LockName, v1alpha1.TokenEnv, claim.Status.FencingToken,
			v1alpha1.SlotEnv, claim.Status.Slot)
		return err
	}), nil
}

// failEval prints what makes a shell's eval fail, too. Else the script would go on without the
// lock.
func (p *plugin) failEval(cmd *cobra.Command, code int) {
	if cmd.Flag("output").Value.String() == formatShell {
		_ = p.print("(exit %d)", code)
	}
}
