//go:build unix

package main

import (
	"context"
	"errors"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/lock"
)

// addContexts adds the flag for quorum locks.
func (o *runOptions) addContexts(p *plugin, cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&o.contexts, "contexts", nil,
		"Hold a quorum lock across 3, 5 or 7 kubeconfig contexts, such as east,west,north. See docs/advanced/quorum.md.")
	for _, other := range []string{"once", "permits", "shared", "exclusive", "ahead", "no-wait", "reentrant"} {
		cmd.MarkFlagsMutuallyExclusive("contexts", other)
	}
	_ = cmd.RegisterFlagCompletionFunc("contexts", p.completeContexts)
}

// completeContexts completes the last of several names.
func (p *plugin) completeContexts(_ *cobra.Command, _ []string, begun string) (found []cobra.Completion, _ cobra.ShellCompDirective) {
	config, err := p.kubectlFlags.ToRawKubeConfigLoader().RawConfig()
	if err != nil {
		return nil, noFiles
	}
	before, last := begun[:strings.LastIndexByte(begun, ',')+1], begun[strings.LastIndexByte(begun, ',')+1:]
	for name := range config.Contexts {
		if strings.HasPrefix(name, last) && !slices.Contains(strings.Split(before, ","), name) {
			found = append(found, before+name)
		}
	}
	slices.Sort(found)
	return found, noFiles | cobra.ShellCompDirectiveNoSpace
}

// runQuorum is run for a quorum lock.
func (o *runOptions) runQuorum(p *plugin, cmd *cobra.Command, args []string) error {
	p.understood = true
	for _, other := range []string{"context", "cluster", "server", "user", "token"} {
		if cmd.Flags().Changed(other) {
			return usageError("--%s: cannot be combined with --contexts: remove one of them", other)
		}
	}
	name, err := o.lockName(args[0])
	if err != nil {
		return err
	}
	if protocol.IsMultiLock(name) {
		return usageError("NAME: %q: with --contexts, name one lock", name)
	}
	command, err := p.findCommand(args[1:])
	if err != nil {
		return err
	}
	caught := catchRunSignals()
	defer signal.Stop(caught)
	if n := len(o.contexts); n != 3 && n != 5 && n != 7 {
		return usageError("--contexts: %q: must name 3, 5 or 7 contexts of your kubeconfig, not %d", strings.Join(o.contexts, ","), n)
	}
	clients, scopes, err := p.clientsOf(cmd.Context(), o.contexts, name)
	if err != nil {
		return err
	}
	q, err := lock.NewQuorum(clients...)
	if err != nil {
		return usageError("--contexts: %s: %w", strings.Join(o.contexts, ","), err)
	}
	s := &supervisor.Supervisor{Signals: caught, Grace: o.grace, LimitsForwarded: o.hasGrace, Logf: p.say}
	err = o.runUnderQuorum(cmd.Context(), q, name, scopes, command, s)
	o.closeClients(context.WithoutCancel(cmd.Context()), p, clients, !errors.Is(err, lock.ErrHeld))
	s.PropagateCtrlC()
	return err
}

// minorityTimeout is how long run waits for the other clusters once a majority has released the lock.
const minorityTimeout = time.Second

// closeClients closes all clients. If the lock was held, it reports the clusters where the release failed.
func (o *runOptions) closeClients(ctx context.Context, p *plugin, clients []*lock.Client, held bool) {
	ctx, cancel := context.WithTimeout(ctx, closeTime)
	defer cancel()
	errs, closed := make([]error, len(clients)), atomic.Int32{}
	var closing sync.WaitGroup
	for i, c := range clients {
		closing.Go(func() {
			if errs[i] = c.Close(ctx); errs[i] == nil && int(closed.Add(1)) == len(clients)/2+1 {
				time.AfterFunc(minorityTimeout, cancel)
			}
		})
	}
	closing.Wait()
	for i, err := range errs {
		if err != nil && held {
			p.say("in %s, the lock might stay held until its lease expires: %v", o.contexts[i], err)
		}
	}
}

// clientsOf returns a client for each context, in the namespace from -n or the context, and the scopes
// of those namespaces. It warns about clusters that lack the lock.
func (p *plugin) clientsOf(ctx context.Context, contexts []string, lockName string) (clients []*lock.Client, scopes []enclosing.Scope, err error) {
	for _, name := range contexts {
		flags, given := genericclioptions.NewConfigFlags(true), p.kubectlFlags
		flags.Context, flags.KubeConfig, flags.Namespace = &name, given.KubeConfig, given.Namespace
		flags.Impersonate, flags.ImpersonateUID, flags.ImpersonateGroup = given.Impersonate, given.ImpersonateUID, given.ImpersonateGroup
		in := *p
		in.kubectlFlags = flags
		c, err := in.connect()
		if err != nil {
			return nil, nil, usageError("--contexts: %s: %w", name, err)
		}
		locks, err := lock.NewClient(c.config, lock.Namespace(c.namespace))
		if err != nil {
			return nil, nil, err
		}
		clients, scopes = append(clients, locks), append(scopes, enclosing.Namespace(c.namespace))
		go func() {
			if _, err := c.lockToTake(ctx, lockName); exitCode(err) == exitNoLock {
				p.say("cluster %s does not count toward the majority: %v", name, err)
			}
		}()
	}
	return clients, scopes, nil
}

func (o *runOptions) runUnderQuorum(ctx context.Context, q *lock.Quorum, name string, scopes []enclosing.Scope, cmd supervisor.Command, s *supervisor.Supervisor) error {
	h, err := untilSignal(ctx, s.Signals, func(ctx context.Context) (*lock.QuorumHold, error) {
		defer time.AfterFunc(answerIsLate, func() { s.Logf("waiting for %s in a majority of %s", name, strings.Join(o.contexts, ", ")) }).Stop()
		return q.Acquire(ctx, name, o.lockOptions()...)
	})
	if err != nil {
		return o.withExitCode(name, err)
	}
	cmd.Env = enclosing.Environ(name, h.Token(), "", scopes...)
	return o.runAndRelease(ctx, s, cmd, h, h.Release)
}
