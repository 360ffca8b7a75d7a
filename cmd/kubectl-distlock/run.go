//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

type runOptions struct {
	lockFlags
	once  string
	lease time.Duration
	grace time.Duration

	contexts []string // of the clusters in a majority of which the lock is held; nil: it is in one
}

func (p *plugin) runCommand() *cobra.Command {
	o := &runOptions{}
	cmd := &cobra.Command{
		Use:        "run NAME -- COMMAND [ARG...]",
		SuggestFor: []string{"exec", "with", "do", "start"},
		Short:      "Run a command while holding a lock",
		Long:       runHelp(),
		Example: examples(`
			# Wait indefinitely
			kubectl distlock run ledger -- ./migrate.sh --all
			# Do not wait, or wait up to five minutes
			kubectl distlock run ledger --no-wait -- ./nightly.sh
			kubectl distlock run ledger --wait 5m -- ./nightly.sh
			# Acquire two permits of a semaphore
			kubectl distlock run builders --permits 2 -- make release
			# Acquire both locks or neither
			kubectl distlock run disk,network -- ./restore.sh
			# Hold a quorum lock across three kubeconfig contexts
			kubectl distlock run ledger --contexts east,west,north -- ./controller`),
		Args:              checkRunArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("contexts") { // an empty one, too: a script may have lost its value
				return withRunCode(o.runOverClusters(p, cmd, args))
			}
			return withRunCode(p.verb(o.run)(cmd, args))
		},
	}
	o.add(cmd)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if strings.HasPrefix(err.Error(), "unknown ") {
			return fmt.Errorf("%w: the flags of COMMAND go after --, as it does", err)
		}
		return err
	})
	cmd.Flags().StringVar(&o.once, "once", "", "Name of run-once work, such as schema-42. If it has already succeeded, exit with code 0. Requires spec.remember.")
	restrict(cmd, "once", protocol.WorkNameRule, func() bool { return protocol.IsWorkName(o.once) })
	cmd.MarkFlagsMutuallyExclusive("once", "shared")
	cmd.MarkFlagsMutuallyExclusive("once", "permits")
	cmd.Flags().DurationVar(&o.lease, "lease", 0, "Lease duration in whole seconds, from 3s to 1h. Defaults to the lock's spec.leaseDurationSeconds.")
	cmd.Flags().DurationVar(&o.grace, "grace", 30*time.Second, "Maximum time between SIGTERM and SIGKILL. The remaining lease can shorten it.")
	restrict(cmd, "lease", "must be whole seconds with their unit, from 3s to 1h", func() bool {
		return o.lease == 0 || o.lease >= 3*time.Second && o.lease <= time.Hour && o.lease%time.Second == 0
	})
	restrict(cmd, "grace", "must be a time such as 30s, and must not be negative", func() bool { return o.grace >= 0 })
	o.addContexts(p, cmd)
	return cmd
}

func runHelp() string {
	return fmt.Sprintf(`Acquire a lock, run a command, and release the lock. The command receives DISTLOCK_NAME,
DISTLOCK_FENCING_TOKEN and, if the lock has slots, DISTLOCK_SLOT.

Signals are forwarded to the command's process group. If the hold is lost or revoked, the group
receives SIGTERM, then SIGKILL before the lease ends. Background processes are stopped before the
lock is released, except for daemons with their own session. A paused run cannot stop the command,
so validate the fencing token in the protected resource.

run can be a container's entry point, and reaps orphans as PID 1.

Exit codes: the command's own code, %d+N command ended by signal N, %d invalid usage, %d lock not
found, %d lock held (--no-wait), %d timed out (--wait), %d hold lost or revoked, %d failure before
the command started, %d command not executable, %d command not found.`, exitSignal, exitUsage, exitNoLock, exitHeld, exitTimedOut, exitLost, exitRunFailed, exitCannotRun, exitNotFound)
}

// withRunCode gives an error that has no exit code the one for a failure of run itself.
func withRunCode(err error) error {
	if _, hasCode := errors.AsType[exitError](err); err == nil || hasCode {
		return err
	}
	return exitError{exitRunFailed, err}
}

// checkRunArguments is checkArguments for run, whose command is behind --.
func checkRunArguments(cmd *cobra.Command, args []string) error {
	switch at := cmd.ArgsLenAtDash(); {
	case len(args) == 0 || at == 0:
		return errors.New("NAME: missing: name the lock before --")
	case len(args) == 1:
		return errors.New("COMMAND: missing: put it after --")
	case at < 0:
		return fmt.Errorf("COMMAND: put it after --: kubectl distlock run %s -- %s", args[0], strings.Join(args[1:], " "))
	case at > 1:
		return fmt.Errorf("NAME: give one lock before --, not %q", args[:at])
	}
	return nil
}

func (o *runOptions) run(ctx context.Context, c *cluster, args []string) error {
	name, err := nameOfKind("DistLock", "NAME", args[0])
	if err != nil {
		return err
	}
	path, err := findCommand(args[1])
	if err != nil {
		return err
	}
	caught := catchRunSignals()
	defer signal.Stop(caught)
	locks, err := lock.NewClient(c.config, lock.Namespace(c.namespace))
	if err != nil {
		return err
	}
	s := &supervisor{plugin: c.plugin, caught: caught, terminal: openTerminal(), grace: o.grace}
	err = o.runUnderLock(ctx, c, locks, name, command{path: path, arguments: args[1:]}, s)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	if closed := locks.Close(closing); closed != nil {
		c.say("this run may have left a claim, and the lock may be held until its lease is over: %v", closed)
	}
	s.terminal.passOnCtrlC()
	return err
}

// catchRunSignals catches the signals that run passes on.
func catchRunSignals() chan os.Signal {
	return catchSignals(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGCONT)
}

// findCommand finds a command as a shell does.
func findCommand(name string) (string, error) {
	path, err := exec.LookPath(name)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "", exitWith(exitCannotRun, "COMMAND: %w", err)
	case err != nil:
		return "", exitWith(exitNotFound, "COMMAND: %w", err)
	}
	return path, nil
}

// runUnderLock acquires the lock, runs the command under it and releases it.
func (o *runOptions) runUnderLock(ctx context.Context, c *cluster, locks *lock.Client, name string, cmd command, s *supervisor) error {
	h, err := o.acquire(ctx, c, locks, name, s.caught)
	if errors.Is(err, lock.ErrAlreadyDone) {
		c.say("%s has succeeded before: nothing to do", o.once)
		return nil
	}
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	for _, name := range protocol.LockNames(h.Name()) {
		go c.watchHold(watching, h, name)
	}
	cmd.mark = markEnv + "=" + os.Getenv(markEnv) + h.Owner() + " " // after the marks of the runs around this one
	cmd.environment = append(os.Environ(), cmd.mark, v1alpha1.LockNameEnv+"="+name, v1alpha1.TokenEnv+"="+strconv.FormatInt(h.Token(), 10), v1alpha1.SlotEnv+"="+h.Slot())
	result, lost := s.supervise(h, cmd) //nolint:contextcheck // the context of the hold is what counts
	if result == nil && lost == nil {
		err = h.Complete(ctx)
	} else {
		err = h.Release(ctx)
	}
	switch {
	case lost != nil:
		return exitError{exitLost, lost}
	case errors.Is(err, lock.ErrNotHeld):
		return exitError{exitLost, err}
	case err != nil && o.once != "" && result == nil:
		return exitWith(exitFailed, "%s has succeeded, and may be done again, because this could not be noted: %w", o.once, err)
	case err != nil:
		c.say("%v: the hold ends with its lease", err)
	}
	return result
}

// acquire takes the lock, unless a signal comes first.
func (o *runOptions) acquire(ctx context.Context, c *cluster, locks *lock.Client, name string, caught <-chan os.Signal) (*lock.Hold, error) {
	ctx, stop := interruptible(ctx, caught)
	h, err := o.tryThenWait(ctx, c, locks, name)
	stop()
	if interrupted := context.Cause(ctx); !errors.Is(interrupted, context.Canceled) {
		if h != nil {
			_ = h.Release(ctx) // closing the client tries again, and reports an error
		}
		return nil, interrupted
	}
	return h, err
}

func (o *runOptions) tryThenWait(ctx context.Context, c *cluster, locks *lock.Client, name string) (*lock.Hold, error) {
	if protocol.WantsSeveral(name) {
		return o.acquireAll(ctx, c, locks, name)
	}
	if o.permits > 0 || o.once != "" {
		l, err := o.findLock(ctx, c, name)
		if err != nil {
			return nil, err
		}
		if o.once != "" && l.Spec.Remember == 0 && l.Spec.Hub == nil {
			return nil, usageError("--once: %s: DistLock %q has no spec.remember: set it to how much work the lock has to remember", o.once, name)
		}
	}
	h, err := locks.TryAcquire(ctx, name, o.lockOptions()...)
	if notMade := errors.Is(err, lock.ErrNotMade); !o.noWait && (notMade || errors.Is(err, lock.ErrHeld)) {
		w := c.showProgress(ctx)
		if notMade {
			w.tell(standing{what: name, note: lock.ErrNotMade.Error()})
		}
		tell := lock.OnWait(func(now lock.Waiting) { w.tell(standingOf(name, now)) })
		h, err = locks.Acquire(ctx, name, append(o.lockOptions(), tell)...)
		w.stop()
	}
	switch {
	case errors.Is(err, lock.ErrNotMade) && !o.noWait:
		return nil, exitWith(exitTimedOut, "DistLock %q was not granted within %s: %w", name, o.wait, lock.ErrNotMade)
	case errors.Is(err, lock.ErrNoLock):
		return nil, c.noLock(ctx, name)
	case errors.Is(err, lock.ErrHeld) && o.noWait:
		return nil, exitWith(exitHeld, "DistLock %q is %s", name, c.stateNow(ctx, name))
	case errors.Is(err, lock.ErrHeld):
		return nil, exitWith(exitTimedOut, "DistLock %q was not granted within %s: %s", name, o.wait, c.stateNow(ctx, name))
	}
	return h, err
}

// acquireAll takes several locks, or none.
func (o *runOptions) acquireAll(ctx context.Context, c *cluster, locks *lock.Client, names string) (*lock.Hold, error) {
	if o.once != "" {
		return nil, usageError("--once: %s: goes with one lock, and NAME has several", o.once)
	}
	if _, err := o.findLocks(ctx, c, names); err != nil {
		return nil, err
	}
	options, tellAfter := o.lockOptions(), answerIsLate
	free := !slices.ContainsFunc(protocol.LockNames(names), func(name string) bool {
		l, err := c.lock(ctx, name)
		return err == nil && len(l.Status.Holders) > 0
	})
	switch {
	case o.noWait && !free:
		return nil, exitWith(exitHeld, "DistLocks %q are %s", names, c.stateNow(ctx, names))
	case o.noWait:
		options = append(options, lock.Wait(answerTime)) // for the controller, which has to grant them
	case !free:
		tellAfter = 0
	}
	w := c.showProgress(ctx)
	defer time.AfterFunc(tellAfter, func() { c.tellOfLocks(w, names, "", "") }).Stop()
	h, err := locks.AcquireAll(ctx, protocol.LockNames(names), options...)
	w.stop()
	switch {
	case errors.Is(err, lock.ErrHeld) && o.noWait:
		return nil, exitWith(exitHeld, "DistLocks %q are %s", names, c.stateNow(ctx, names))
	case errors.Is(err, lock.ErrHeld):
		return nil, exitWith(exitTimedOut, "DistLocks %q were not granted within %s: they are %s", names, o.wait, c.stateNow(ctx, names))
	}
	return h, err
}

// lockOptions are what the flags mean to package lock.
func (o *runOptions) lockOptions() (all []lock.Option) {
	if o.lease > 0 {
		all = append(all, lock.Lease(o.lease))
	}
	if o.wait > 0 {
		all = append(all, lock.Wait(o.wait))
	}
	if o.once != "" {
		all = append(all, lock.Once(o.once))
	}
	if o.ahead > 0 {
		all = append(all, lock.Ahead(o.ahead))
	}
	if o.permits > 0 {
		all = append(all, lock.Permits(int(o.permits)))
	}
	switch {
	case o.exclusive:
		all = append(all, lock.Exclusive())
	case o.shared:
		all = append(all, lock.Shared())
	}
	return all
}

// watchHold has the hold checked as soon as the lock does not show it any more, or shows it
// revoked. By itself the hold would learn of that with its next renewal only, and with a long
// lease that may take long. Where the lock cannot be watched, that has to do.
func (c *cluster) watchHold(ctx context.Context, h *lock.Hold, name string) {
	_ = c.follow(ctx, &v1alpha1.DistLockList{}, func(found runtime.Object) bool {
		l, there := found.(*v1alpha1.DistLock)
		holds := there && slices.ContainsFunc(l.Status.Holders, func(shown v1alpha1.Hold) bool {
			return shown.Owner == h.Owner() && shown.FencingToken == h.Token() && shown.RevokeTime == nil
		})
		return !holds && h.Check(ctx) != nil // nil: the lock was shown as it was before the hold
	}, c.only(name))
}
