//go:build unix

package run

import (
	"cmp"
	"context"
	"errors"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/lock"
)

// addContexts adds the flag for quorum locks.
func (o *runOptions) addContexts(p *cli.Plugin, cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&o.contexts, "contexts", nil,
		"Hold a quorum lock across 3, 5 or 7 kubeconfig contexts, such as east,west,north. See "+remedy.Manual+"services/quorum.md")
	for _, other := range []string{"once", "permits", "shared", "exclusive", "ahead", "no-wait", "skip-if-held", "reentrant"} {
		cmd.MarkFlagsMutuallyExclusive("contexts", other)
	}
	_ = cmd.RegisterFlagCompletionFunc("contexts", p.CompleteContexts)
}

// runQuorum implements run with --contexts.
func (o *runOptions) runQuorum(p *cli.Plugin, cmd *cobra.Command, args []string) error {
	p.Parsed = true
	for _, other := range []string{"context", "cluster", "server", "user", "token"} {
		if cmd.Flags().Changed(other) {
			return cli.UsageError("--%s: cannot be combined with --contexts: remove one of them", other)
		}
	}
	name, err := o.LockName(args[0])
	if err != nil {
		return err
	}
	if protocol.IsMultiLock(name) {
		return cli.UsageError("NAME: %q: with --contexts, name one lock", name)
	}
	o.lease = cmp.Or(o.lease, defaultLease)
	o.WarnIfAltered(p)
	command, err := findCommand(p, args[1:])
	if err != nil {
		return err
	}
	caught := catchRunSignals()
	defer signal.Stop(caught)
	if n := len(o.contexts); n != 3 && n != 5 && n != 7 {
		return cli.UsageError("--contexts: %q: must name 3, 5 or 7 contexts of your kubeconfig, not %d", strings.Join(o.contexts, ","), n)
	}
	clients, scopes, err := clientsOf(cmd.Context(), p, o.contexts, name)
	if err != nil {
		return err
	}
	q, err := lock.NewQuorum(clients...)
	if err != nil {
		return cli.UsageError("--contexts: %s: %w", strings.Join(o.contexts, ","), err)
	}
	s := &supervisor.Supervisor{Signals: caught, Grace: o.grace, LimitsForwarded: o.hasGrace, Logf: p.Infof}
	err = o.runUnderQuorum(cmd.Context(), q, name, scopes, command, s)
	o.closeClients(context.WithoutCancel(cmd.Context()), p, clients, !errors.Is(err, lock.ErrHeld))
	s.PropagateCtrlC()
	return o.explainLoss(err, p.Suggest("timeline", name, "--context", o.contexts[0]))
}

// minorityTimeout is how long run waits for the other clusters once a majority has released the lock.
const minorityTimeout = time.Second

// closeClients closes all clients. If the lock was held, it reports the clusters where the release failed.
func (o *runOptions) closeClients(ctx context.Context, p *cli.Plugin, clients []*lock.Client, held bool) {
	ctx, cancel := context.WithTimeout(ctx, claimant.CloseTimeout)
	defer cancel()
	errs, closed := make([]error, len(clients)), atomic.Int32{}
	var closing sync.WaitGroup
	for i, c := range clients {
		closing.Go(func() {
			errs[i] = c.Close(ctx)
			if errs[i] == nil && int(closed.Add(1)) == len(clients)/2+1 {
				time.AfterFunc(minorityTimeout, cancel)
			}
		})
	}
	closing.Wait()
	for i, err := range errs {
		if err != nil && held {
			p.Infof("in %s, the lock might stay held until its lease expires: %v", o.contexts[i], err)
		}
	}
}

// clientsOf returns a client for each context, in the namespace from -n or the context, and the scopes
// of those namespaces. It warns about clusters that lack the lock.
func clientsOf(ctx context.Context, p *cli.Plugin, contexts []string, lockName string) (clients []*lock.Client, scopes []enclosing.Scope, err error) {
	for _, name := range contexts {
		flags, given := genericclioptions.NewConfigFlags(true), p.KubectlFlags
		flags.Context = &name
		flags.KubeConfig = given.KubeConfig
		flags.Namespace = given.Namespace
		flags.Impersonate = given.Impersonate
		flags.ImpersonateUID = given.ImpersonateUID
		flags.ImpersonateGroup = given.ImpersonateGroup
		in := *p
		in.KubectlFlags = flags
		c, err := in.Connect()
		if err != nil {
			return nil, nil, cli.UsageError("--contexts: %s: %w", name, err)
		}
		locks, err := lock.NewClient(c.Config, lock.Namespace(c.Namespace))
		if err != nil {
			return nil, nil, err
		}
		clients, scopes = append(clients, locks), append(scopes, enclosing.Namespace(c.Namespace))
		go func() {
			if _, err := c.LockToAcquire(ctx, lockName); cli.ExitCode(err) == cli.ExitNoLock {
				p.Infof("cluster %s does not count toward the majority: %v", name, err)
			}
		}()
	}
	return clients, scopes, nil
}

func (o *runOptions) runUnderQuorum(ctx context.Context, q *lock.Quorum, name string, scopes []enclosing.Scope, cmd supervisor.Command, s *supervisor.Supervisor) error {
	o.settings.Attribution = o.Declared()
	acquire := func(ctx context.Context) (*lock.QuorumHold, error) {
		defer time.AfterFunc(claimant.ResponseWarningDelay, func() { s.Logf("waiting for %s in a majority of %s", name, strings.Join(o.contexts, ", ")) }).Stop()
		return q.Acquire(ctx, name, o.lockOptions()...)
	}
	h, err := untilSignal(ctx, s.Signals, untilConnected(o, s.Logf, acquire))
	if err != nil {
		return o.withExitCode(name, err)
	}
	cmd.Env = enclosing.Environ(name, h.Token(), "", scopes...)
	return o.runAndRelease(ctx, s, cmd, h, h.Release)
}
