package claimant

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// MaxPermits is the largest number of permits that the CRDs accept.
const MaxPermits = 1_000_000

// LockFlags are the flags that run and acquire share, such as the mode and the wait timeout.
type LockFlags struct {
	Shared, Exclusive bool
	Permits           int32         // 0 if unset
	Wait              time.Duration // 0 means no limit
	NoWait            bool
	Ahead             time.Duration
}

// Add registers the flags.
func (f *LockFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.Shared, "shared", false, "Request a Shared hold. This is the default for a lock with a capacity.")
	flags.BoolVar(&f.Exclusive, "exclusive", false, "Request an Exclusive hold. This is the default for a lock without a capacity.")
	flags.Int32Var(&f.Permits, "permits", 0, "Number of semaphore permits to acquire.")
	cli.DurationFlag(cmd, &f.Wait, "wait", 0, fmt.Sprintf("Timeout, such as 5m, after which the exit code is %d. 0 waits indefinitely.", cli.ExitTimedOut))
	flags.BoolVar(&f.NoWait, "no-wait", false, fmt.Sprintf("Exit with code %d if the lock is not free.", cli.ExitHeld))
	cli.DurationFlag(cmd, &f.Ahead, "ahead", 0, "Priority: queue as if the request had arrived this much earlier, such as 10m.")
	cmd.MarkFlagsMutuallyExclusive("shared", "exclusive")
	cmd.MarkFlagsMutuallyExclusive("permits", "exclusive")
	cmd.MarkFlagsMutuallyExclusive("wait", "no-wait")
	cli.Restrict(cmd, "permits", fmt.Sprintf("must be from 1 to %d", MaxPermits), func() bool { return f.Permits >= 1 && f.Permits <= MaxPermits })
	cli.Restrict(cmd, "wait", "must be a duration such as 30s, 1.5h or 1d, and must not be negative", func() bool { return f.Wait >= 0 })
	cli.Restrict(cmd, "ahead", "must be whole seconds with their unit, from 0s to 1h", func() bool {
		return f.Ahead >= 0 && f.Ahead <= time.Hour && f.Ahead%time.Second == 0
	})
}

// Mode returns nil for the lock's default mode.
func (f *LockFlags) Mode() *v1alpha1.Mode {
	switch {
	case f.Exclusive:
		return ptr.To(v1alpha1.Exclusive)
	case f.Shared:
		return ptr.To(v1alpha1.Shared)
	}
	return nil
}

// RequestedPermits returns nil if the flag is unset.
func (f *LockFlags) RequestedPermits() *int32 {
	if f.Permits == 0 {
		return nil
	}
	return &f.Permits
}

// FindLock reads a lock, and rejects permits that it can never grant. On a lock without a capacity, permits would
// admit everyone, so --shared is required instead.
func (f *LockFlags) FindLock(ctx context.Context, c *cli.Cluster, name string) (*v1alpha1.DistLock, error) {
	l, err := c.LockToAcquire(ctx, name)
	if err != nil {
		return nil, err
	}
	if protocol.PermitsWithoutCapacity(l.Spec, f.Mode(), f.RequestedPermits()) {
		return nil, cli.UsageError("--permits: %d: DistLock %q has no spec.capacity, so permits would not limit its holders: "+
			"remove --permits for an Exclusive hold, add --shared for an unlimited Shared hold, or set a capacity if the lock's other users may run concurrently too",
			f.Permits, name)
	}
	wanted := protocol.NewWaiter(l.Spec, "", f.Mode(), f.RequestedPermits(), nil, nil)
	if (protocol.State{Spec: l.Spec}).ExceedsCapacity(wanted) {
		return nil, cli.UsageError("--permits: %d: DistLock %q has a capacity of %d: request fewer, or %s", f.Permits, name, *l.Spec.Permits(), remedy.RaiseCapacity(l.Spec))
	}
	return l, nil
}

// FindLocks is like FindLock for a list of locks. It returns their names, separated by commas.
func (f *LockFlags) FindLocks(ctx context.Context, c *cli.Cluster, given string) (string, error) {
	name, err := cli.NameOfKind("DistLock", "NAME", given)
	if err != nil {
		return "", err
	}
	if !protocol.IsMultiLock(name) {
		_, err := f.FindLock(ctx, c, name)
		return name, err
	}
	if f.Permits > 0 {
		return "", cli.UsageError("--permits: %d: not supported with multiple locks; remove the flag, or name one lock", f.Permits)
	}
	if err := protocol.CheckLocks(protocol.LockNames(name)); err != nil {
		return "", cli.UsageError("NAME: %w", err)
	}
	for _, one := range protocol.LockNames(name) {
		if _, err := c.LockToAcquire(ctx, one); err != nil {
			return "", err
		}
	}
	return name, nil
}

// RejectParent returns a usage error for the parent of per-key locks, which is never granted.
func RejectParent(l *v1alpha1.DistLock) error {
	if !l.Spec.PerKey {
		return nil
	}
	return cli.UsageError("%s", lockerr.Message(lockerr.Parent(l.Name), map[lockerr.Option]string{lockerr.Key: "--key"}))
}

// CloseTimeout bounds the final releases and claim deletions.
const CloseTimeout = 10 * time.Second

// NamesForKey maps comma-separated parents to their locks for a key.
func NamesForKey(parents, key string) (string, error) {
	names := protocol.LockNames(parents)
	for i, parent := range names {
		names[i] = protocol.KeyName(parent, key)
		if len(names[i]) > validation.DNS1123SubdomainMaxLength {
			return "", cli.UsageError("DistLock %q: the name is too long to append this key: use at most 180 characters", parent)
		}
	}
	return strings.Join(names, ","), nil
}

// KeyFlag is the flag --key. The empty string is a valid key.
type KeyFlag struct{ key *string }

// AddKey registers the flag.
func (f *KeyFlag) AddKey(cmd *cobra.Command) {
	cmd.Flags().Func("key", "Select the per-key lock of NAME for this `string`, such as an order ID.", func(key string) error {
		WarnIfEmpty(cmd, key)
		switch {
		case f.key != nil && *f.key != key:
			warnOneKey(cmd, fmt.Sprintf("--key %q replaces --key %q", key, *f.key))
		case strings.Contains(key, ","):
			warnOneKey(cmd, fmt.Sprintf("--key %q is one key, not a list", key))
		}
		f.key = &key
		return nil
	})
}

// warnOneKey warns about a command line that seems to expect several keys.
func warnOneKey(cmd *cobra.Command, problem string) {
	cmd.PrintErrf("distlock: warning: %s. To lock two keys, omit --key, and use this as NAME: %s\n", problem,
		`"$(kubectl distlock key PARENT KEY1),$(kubectl distlock key PARENT KEY2)"`)
}

// LockName returns the comma-separated locks that NAME and --key select.
func (f *KeyFlag) LockName(argument string) (string, error) {
	name, err := cli.NameOfKind("DistLock", "NAME", argument)
	if err != nil || f.key == nil {
		return name, err
	}
	return NamesForKey(name, *f.key)
}

// WarnIfEmpty warns about an empty key, which usually comes from an unset shell variable.
func WarnIfEmpty(cmd *cobra.Command, key string) {
	if key == "" {
		cmd.PrintErrln("distlock: warning: the key is empty; check that its shell variable is set")
	}
}
