//go:build unix

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/runsettings"
	"github.com/distlock-dev/distlock/lock"
)

type runOptions struct {
	claimant.LockFlags
	claimant.KeyFlag
	claimant.AttributionFlags
	reentrant bool
	skips     bool // --skip-if-held, which implies NoWait
	once      string
	lease     time.Duration
	grace     time.Duration
	hasGrace  bool // --grace was given

	stopBackground bool // the command's background processes are helpers, so stopping them is no failure

	contexts []string // the clusters of a quorum lock

	settings runsettings.Settings // what the environment and the cluster add to the flags

	renewalFailure atomic.Pointer[error] // the last one
}

// Command returns the subcommand run.
func Command(p *cli.Plugin) *cobra.Command {
	o := &runOptions{}
	cmd := &cobra.Command{
		Use:        "run NAME -- COMMAND [ARG...]",
		SuggestFor: []string{"exec", "with", "do", "start"},
		Short:      "Run a command while holding a lock",
		Long: `Acquire a lock, run a command, and release the lock. The command receives DISTLOCK_NAME,
DISTLOCK_FENCING_TOKEN and, if the lock has slots, DISTLOCK_SLOT. If the hold is lost or revoked, the
command receives SIGTERM, and then SIGKILL before the lease ends. run needs permission to send those
signals, so put sudo before run. If run itself is frozen, it cannot stop the command, so validate the
fencing token in the protected resource.`,
		Annotations: cli.ExitCodes(`The command's own code, %d+N command ended by signal N, %d background processes stopped or work not
recorded, %d invalid usage, %d lock not found, %d lock held (--no-wait), %d timed out (--wait), %d hold
lost or revoked, %d nested request or another failure before the command started, %d command not
executable, %d command not found.`,
			cli.ExitSignal, cli.ExitFailed, cli.ExitUsage, cli.ExitNoLock, cli.ExitHeld, cli.ExitTimedOut, cli.ExitLost, cli.ExitRunFailed, cli.ExitCannotRun, cli.ExitNotFound),
		Example: cli.Examples(`
			# Wait indefinitely
			kubectl distlock run ledger -- ./migrate.sh --all
			# Deploy under your own reservation
			kubectl distlock run staging --reentrant -- ./deploy.sh
			# Do not wait, or wait up to five minutes
			kubectl distlock run ledger --no-wait -- ./nightly.sh
			kubectl distlock run ledger --wait 5m -- ./nightly.sh
			# Skip this run and exit with code 0 if the lock is held
			kubectl distlock run import --skip-if-held -- ./poll.sh
			# Acquire two permits of a semaphore
			kubectl distlock run builders --permits 2 -- make release
			# Lock one order
			kubectl distlock run orders --key pi_3MtwBw -- ./refund.sh
			# Acquire both locks or neither
			kubectl distlock run disk,network -- ./restore.sh
			# Hold a quorum lock across three kubeconfig contexts
			kubectl distlock run ledger --contexts east,west,north -- ./controller`),
		Args:              checkRunArguments,
		ValidArgsFunction: p.CompleteLocks(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.hasGrace = cmd.Flags().Changed("grace")
			o.NoWait = o.NoWait || o.skips
			if cmd.Flags().Changed("contexts") { // even if empty, as with an unset shell variable
				return withRunCode(o.runQuorum(p, cmd, args))
			}
			return withRunCode(p.RunE(o.run)(cmd, args))
		},
	}
	o.Add(cmd)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if _, unknown := errors.AsType[*pflag.NotExistError](err); unknown {
			return fmt.Errorf("%w: the flags of COMMAND go after --", err)
		}
		return err
	})
	cmd.Flags().StringVar(&o.once, "once", "", "Name of run-once work, such as schema-42. If it has already succeeded, exit with code 0. Requires spec.remember.")
	cli.Restrict(cmd, "once", protocol.WorkNameRule, func() bool { return protocol.IsWorkName(o.once) })
	cli.Restrict(cmd, "once", grammar.NotBooleanRule, func() bool { return !grammar.IsBoolean(o.once) })
	cmd.MarkFlagsMutuallyExclusive("once", "shared")
	cmd.MarkFlagsMutuallyExclusive("once", "permits")
	cli.DurationFlag(cmd, &o.lease, "lease", 0, "Lease duration in whole seconds, from 3s to 1h. Defaults to the lock's spec.leaseDurationSeconds, or to 2m if that is 15.")
	cli.DurationFlag(cmd, &o.grace, "grace", 30*time.Second, "Maximum time for background processes to finish, and between SIGTERM and SIGKILL. The remaining lease can shorten it. If you set it, it also applies to a forwarded SIGTERM.")
	cli.Restrict(cmd, "lease", "must be whole seconds with their unit, from 3s to 1h", func() bool {
		valid := o.lease >= 3*time.Second && o.lease <= time.Hour && o.lease%time.Second == 0
		return o.lease == 0 || valid
	})
	cli.Restrict(cmd, "grace", "must be a duration such as 30s, and must not be negative", func() bool { return o.grace >= 0 })
	cmd.Flags().BoolVar(&o.stopBackground, "stop-background", false, "Do not fail if background processes have to be stopped after --grace, because they are only helpers, such as kubectl port-forward.")
	cmd.MarkFlagsMutuallyExclusive("once", "stop-background")
	o.AddKey(cmd)
	o.AddAttribution(cmd)
	cmd.Flags().BoolVar(&o.reentrant, "reentrant", false, "If you have acquired the lock, or an enclosing run or Job holds it, run under that hold and token.")
	cmd.MarkFlagsMutuallyExclusive("once", "reentrant")
	cmd.Flags().BoolVar(&o.skips, "skip-if-held", false, "Like --no-wait, but log the skip and exit with code 0. Use it only for work that the next run makes up for, and not where a failure is retried, as in a Job.")
	cmd.MarkFlagsMutuallyExclusive("skip-if-held", "wait")
	cmd.MarkFlagsMutuallyExclusive("skip-if-held", "once") // the holder can still fail, and the work would then never be done
	o.addContexts(p, cmd)
	return cmd
}

// withRunCode sets ExitRunFailed on an error that has no exit code.
func withRunCode(err error) error {
	if _, hasCode := errors.AsType[cli.ExitError](err); err == nil || hasCode {
		return err
	}
	return cli.ExitError{Code: cli.ExitRunFailed, Err: err}
}

// checkRunArguments requires one lock before -- and a command after it.
func checkRunArguments(cmd *cobra.Command, args []string) error {
	switch at := cmd.ArgsLenAtDash(); {
	case len(args) == 0 || at == 0:
		return errors.New("NAME: missing: name the lock before --")
	case len(args) == 1:
		return errors.New("COMMAND: missing: put it after --")
	case at < 0:
		return fmt.Errorf("COMMAND: put it after --: kubectl distlock run %s -- %s", args[0], strings.Join(args[1:], " "))
	case at > 1:
		return fmt.Errorf("NAME: %q: put one argument before --; to hold several locks, separate them with commas", args[:at])
	}
	return nil
}

func (o *runOptions) run(ctx context.Context, c *cli.Cluster, args []string) error {
	name, err := o.LockName(args[0])
	if err != nil {
		return err
	}
	command, err := findCommand(c.Plugin, args[1:])
	if err != nil {
		return err
	}
	caught := catchRunSignals()
	defer signal.Stop(caught)
	o.WarnIfAltered(c.Plugin)
	locks, err := lock.NewClient(c.Config, lock.Namespace(c.Namespace), lock.OnEvent(o.noteRenewalFailure))
	if err != nil {
		return err
	}
	s := &supervisor.Supervisor{Signals: caught, Grace: o.grace, LimitsForwarded: o.hasGrace, Logf: c.Infof, ObserveKeyboard: o.once != ""}
	err = o.runUnderLock(ctx, c, locks, name, command, s)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimant.CloseTimeout)
	defer cancel()
	if closed := locks.Close(closing); closed != nil {
		c.Infof("cleanup failed, so the lock might stay held until its lease expires: %v", closed)
	}
	s.PropagateCtrlC()
	return err
}

// catchRunSignals catches the signals that run forwards.
func catchRunSignals() chan os.Signal {
	return cli.CatchSignals(supervisor.ForwardedSignals()...)
}

// findCommand resolves a command as a shell does.
func findCommand(p *cli.Plugin, args []string) (supervisor.Command, error) {
	path, err := exec.LookPath(args[0])
	switch {
	case errors.Is(err, fs.ErrPermission):
		err = cli.ExitWith(cli.ExitCannotRun, "COMMAND: %w", err)
	case err != nil:
		err = cli.ExitWith(cli.ExitNotFound, "COMMAND: %w", err)
	}
	return supervisor.Command{Path: path, Args: args, Stdin: p.In, Stdout: p.Out, Stderr: p.ErrOut}, err
}

func (o *runOptions) runUnderLock(ctx context.Context, c *cli.Cluster, locks *lock.Client, name string, cmd supervisor.Command, s *supervisor.Supervisor) error {
	acquire := func(ctx context.Context) (*lock.Hold, error) {
		return o.acquire(ctx, c, locks, name)
	}
	h, err := untilSignal(ctx, s.Signals, untilConnected(o, s.Logf, acquire))
	if errors.Is(err, lock.ErrAlreadyDone) {
		c.Infof("%s has already succeeded: nothing to do", o.once)
		return nil
	}
	if o.skips && cli.ExitCode(err) == cli.ExitHeld {
		c.Infof("skipping the command: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	if o.reentrant {
		if s.UntilEnd, err = underReservation(watching, c, name, h); err != nil {
			_ = h.Release(ctx) // closing the client retries and reports a failure
			return err
		}
	}
	for _, name := range protocol.LockNames(h.Name()) {
		go watchHold(watching, c, h, name)
	}
	cmd.Env = enclosing.Environ(name, h.Token(), h.Slot(), enclosing.Owner(h.Owner()))
	err = o.runAndRelease(ctx, s, cmd, h, h.Complete)
	return o.explainLoss(err, c.Suggest("timeline", protocol.LockNames(name)[0]))
}

// explainLoss adds the cause and the remedy to the error for a lost hold. timeline is the command that shows the lock's history.
func (o *runOptions) explainLoss(err error, timeline string) error {
	if remedy := o.remedyForLoss(err, timeline); remedy != "" {
		return cli.ExitWith(cli.ExitLost, "%w\n%s", err, remedy)
	}
	return err
}

func (o *runOptions) noteRenewalFailure(_ context.Context, e lock.Event) {
	if e.Kind == lock.EventRenewalFailed {
		o.renewalFailure.Store(&e.Err)
	}
}

// remedyForLoss returns "" for any other outcome.
func (o *runOptions) remedyForLoss(err error, timeline string) string {
	switch {
	case errors.Is(err, supervisor.ErrEndTime):
		return "Check what the command has done. To run it again, acquire the lock with a longer --for, or extend the hold while the command is running."
	case errors.Is(err, lock.ErrRevoked):
		return "An administrator or the lock's spec.maxHoldSeconds ended the hold. To see when, run: " + timeline
	case errors.Is(err, supervisor.ErrNotRenewed):
		cause := "the API server did not respond, or this process was paused"
		if last := o.renewalFailure.Load(); last != nil {
			cause = (*last).Error()
		}
		return "Cause: " + cause + ". Check the connection and what the command has done, then run it again. A longer --lease, such as 10m, survives a longer outage."
	case errors.Is(err, lock.ErrLost), errors.Is(err, lock.ErrNotHeld):
		return "Either the hold was released or removed, or its lease ran out during an outage or a pause, which a longer --lease survives. To see who has held the lock since, run: " + timeline
	}
	return ""
}

// runHold is a lock.Hold or a lock.QuorumHold.
type runHold interface {
	supervisor.Hold
	Release(ctx context.Context) error
}

// runAndRelease runs the command and releases the lock. If the command succeeded without being interrupted, it calls
// complete instead of h.Release.
func (o *runOptions) runAndRelease(ctx context.Context, s *supervisor.Supervisor, cmd supervisor.Command, h runHold, complete func(context.Context) error) error {
	result, failure := s.Run(h, cmd) //nolint:contextcheck // only the hold stops the command
	release, incomplete := complete, error(nil)
	if result.Code != 0 || failure != nil || result.Interrupted != 0 || result.Stopped != "" {
		release = h.Release
		incomplete = o.whyIncomplete(result, failure)
	}
	if result.Abandoned {
		exitWithoutRelease(outcomeOf(result, failure, incomplete, nil), s.Logf)
	}
	released := release(ctx)
	switch {
	case result.Stopped == "", o.stopBackground:
	case result.Denied:
		s.Logf("warning: these background processes did not finish in time: %s. Let the command wait for them, or raise --grace", result.Stopped)
	default:
		s.Logf("warning: stopped background processes whose work might be incomplete: %s. Let the command wait for them, or raise --grace", result.Stopped)
	}
	isInOutcome := failure != nil || errors.Is(released, lock.ErrNotHeld) || errors.Is(released, lock.ErrNotRecorded)
	if released != nil && !isInOutcome {
		s.Logf("%v; the hold ends when its lease expires", released)
	}
	return outcomeOf(result, failure, incomplete, released)
}

// whyIncomplete returns the error for a command that was interrupted or has left processes behind, if its exit code 0
// does not count as a success.
func (o *runOptions) whyIncomplete(result supervisor.Result, failure error) error {
	switch {
	case result.Code != 0:
		return nil
	case o.once != "":
		return o.whyUnrecorded(result, failure)
	case result.Stopped == "", o.stopBackground:
		return nil
	case supervisor.UnderInit(): // without run, the end of the container would kill those processes too
		return nil
	}
	return fmt.Errorf("the command exited with code 0, but its background processes (%s) did not finish in time\n"+
		"Let the command wait for those processes or end them. If they are only helpers, add --stop-background", result.Stopped)
}

// whyUnrecorded returns the error for run-once work that does not count, although its command has exited with code 0.
func (o *runOptions) whyUnrecorded(result supervisor.Result, failure error) error {
	if failure != nil || result.Interrupted != 0 {
		return fmt.Errorf("run-once work %s: the command exited with code 0, but was interrupted: %w", o.once, lock.ErrNotRecorded)
	}
	return fmt.Errorf("run-once work %s: the command exited with code 0, but its background processes (%s) outlasted --grace %s: %w\n"+
		"Let the command wait for those processes or end them, or raise --grace", o.once, result.Stopped, o.grace, lock.ErrNotRecorded)
}

// outcomeOf returns the error of run, with its exit code. failure is the error of the supervisor, incomplete says why
// the command's exit code 0 does not count, and released is the error of the release.
func outcomeOf(result supervisor.Result, failure, incomplete, released error) error {
	switch {
	case errors.Is(failure, supervisor.ErrStart):
		return cli.ExitWith(cli.ExitCannotRun, "COMMAND: %w", failure)
	case failure != nil, errors.Is(released, lock.ErrNotHeld):
		return cli.ExitError{Code: cli.ExitLost, Err: errors.Join(cmp.Or(failure, released), incomplete)}
	case errors.Is(released, lock.ErrNotRecorded):
		return cli.ExitError{Code: cli.ExitFailed, Err: released}
	case incomplete != nil:
		return cli.ExitError{Code: cli.ExitFailed, Err: incomplete}
	case result.Code != 0:
		return cli.ExitError{Code: result.Code}
	}
	return nil
}

// watchHold checks the hold as soon as a watch shows it removed or revoked. Without the watch, the
// hold notices at its next renewal, which can be late with a long lease.
func watchHold(ctx context.Context, c *cli.Cluster, h *lock.Hold, name string) {
	_ = c.FollowInBackground(ctx, &v1alpha1.DistLockList{}, func(found runtime.Object) bool {
		l, exists := found.(*v1alpha1.DistLock)
		holds := exists && slices.ContainsFunc(l.Status.Holders, func(shown v1alpha1.Hold) bool {
			return shown.Owner == h.Owner() && shown.FencingToken == h.Token() && shown.RevokeTime == nil
		})
		return !holds && h.Check(ctx) != nil // the event can predate the hold
	}, c.NameSelector(name))
}
