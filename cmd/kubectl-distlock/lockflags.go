package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// maxPermits is the most that the CRDs accept.
const maxPermits = 1_000_000

// lockFlags say how run and acquire take a lock: in which mode, and how long they wait for it.
type lockFlags struct {
	shared, exclusive bool
	permits           int32         // 0: not given
	wait              time.Duration // 0: for ever
	noWait            bool
	ahead             time.Duration
}

func (f *lockFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.shared, "shared", false, "Request a Shared hold. This is the default for a lock with a capacity.")
	flags.BoolVar(&f.exclusive, "exclusive", false, "Request an Exclusive hold. This is the default for a lock without a capacity.")
	flags.Int32Var(&f.permits, "permits", 0, "Number of semaphore permits to acquire.")
	durationFlag(cmd, &f.wait, "wait", 0, fmt.Sprintf("Timeout, such as 5m, after which the exit code is %d. 0 waits indefinitely.", exitTimedOut))
	flags.BoolVar(&f.noWait, "no-wait", false, fmt.Sprintf("Exit with code %d if the lock is not free.", exitHeld))
	durationFlag(cmd, &f.ahead, "ahead", 0, "Priority: queue as if the request had arrived this much earlier, such as 10m.")
	cmd.MarkFlagsMutuallyExclusive("shared", "exclusive")
	cmd.MarkFlagsMutuallyExclusive("permits", "exclusive")
	cmd.MarkFlagsMutuallyExclusive("wait", "no-wait")
	restrict(cmd, "permits", fmt.Sprintf("must be from 1 to %d", maxPermits), func() bool { return f.permits >= 1 && f.permits <= maxPermits })
	restrict(cmd, "wait", "must be a duration such as 30s, 1.5h or 1d, and must not be negative", func() bool { return f.wait >= 0 })
	restrict(cmd, "ahead", "must be whole seconds with their unit, from 0s to 1h", func() bool {
		return f.ahead >= 0 && f.ahead <= time.Hour && f.ahead%time.Second == 0
	})
}

// mode is nil where the lock decides.
func (f *lockFlags) mode() *v1alpha1.Mode {
	switch {
	case f.exclusive:
		return ptr.To(v1alpha1.Exclusive)
	case f.shared:
		return ptr.To(v1alpha1.Shared)
	}
	return nil
}

// wantedPermits is nil where the flag was not given.
func (f *lockFlags) wantedPermits() *int32 {
	if f.permits == 0 {
		return nil
	}
	return &f.permits
}

// findLock reads a lock, and refuses permits that it can never grant. On a lock without a
// capacity permits would let everybody in, so there the user has to say --shared.
func (f *lockFlags) findLock(ctx context.Context, c *cluster, name string) (*v1alpha1.DistLock, error) {
	l, err := c.lockToTake(ctx, name)
	if err != nil {
		return nil, err
	}
	if protocol.PermitsWithoutCapacity(l.Spec, f.mode(), f.wantedPermits()) {
		return nil, usageError("--permits: %d: DistLock %q has no spec.capacity, so permits would not limit its holders: set a capacity, remove --permits for an Exclusive hold, or add --shared",
			f.permits, name)
	}
	wanted := protocol.NewWaiter(l.Spec, "", f.mode(), f.wantedPermits(), nil, nil)
	if (protocol.State{Spec: l.Spec}).NeverFits(wanted) {
		return nil, usageError("--permits: %d: DistLock %q has a capacity of %d: request fewer, or %s", f.permits, name, *l.Spec.Permits(), protocol.HowToHaveMore(l.Spec))
	}
	return l, nil
}

// findLocks is findLock for those who may take several locks. It returns their names, separated by
// commas.
func (f *lockFlags) findLocks(ctx context.Context, c *cluster, given string) (string, error) {
	name, err := nameOfKind("DistLock", "NAME", given)
	if err != nil {
		return "", err
	}
	if !protocol.IsMultiLock(name) {
		_, err := f.findLock(ctx, c, name)
		return name, err
	}
	if f.permits > 0 {
		return "", usageError("--permits: %d: not supported with multiple locks; remove the flag, or name one lock", f.permits)
	}
	if err := protocol.CheckLocks(protocol.LockNames(name)); err != nil {
		return "", usageError("NAME: %w", err)
	}
	for _, one := range protocol.LockNames(name) {
		if _, err := c.lockToTake(ctx, one); err != nil {
			return "", err
		}
	}
	return name, nil
}

// restrict has a flag refuse values for which allowed reports false. The rule tells the user
// which values are allowed.
func restrict(cmd *cobra.Command, flag, rule string, allowed func() bool) {
	f := cmd.Flags().Lookup(flag)
	f.Value = restrictedValue{f.Value, rule, allowed}
	if f.DefValue == "0s" {
		f.DefValue = "" // as the help shows other flags without a default
	}
}

type restrictedValue struct {
	flagValue
	rule    string
	allowed func() bool
}

// flagValue is pflag.Value.
type flagValue interface {
	String() string
	Set(text string) error
	Type() string
}

func (v restrictedValue) Set(text string) error {
	if v.flagValue.Set(text) != nil || !v.allowed() {
		return errors.New(v.rule)
	}
	return nil
}
