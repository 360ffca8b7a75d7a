//go:build unix

package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

// addContexts adds the flag with which run takes a lock over several clusters.
func (o *runOptions) addContexts(p *plugin, cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&o.contexts, "contexts", nil,
		"Hold a quorum lock across 3, 5 or 7 kubeconfig contexts, such as east,west,north. See docs/tasks/multi-cluster.md.")
	for _, other := range []string{"once", "permits", "shared", "exclusive", "ahead", "no-wait"} {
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

// runOverClusters is run for a lock that is held in a majority of several clusters.
func (o *runOptions) runOverClusters(p *plugin, cmd *cobra.Command, args []string) error {
	p.understood = true
	for _, other := range []string{"context", "cluster", "server", "user", "token"} {
		if cmd.Flags().Changed(other) {
			return usageError("--%s: is for one cluster, and does not go with --contexts", other)
		}
	}
	name, err := nameOfKind("DistLock", "NAME", args[0])
	if err != nil {
		return err
	}
	if protocol.WantsSeveral(name) {
		return usageError("NAME: %q: with --contexts, name one lock", name)
	}
	path, err := findCommand(args[1])
	if err != nil {
		return err
	}
	caught := catchRunSignals()
	defer signal.Stop(caught)
	if n := len(o.contexts); n != 3 && n != 5 && n != 7 {
		return usageError("--contexts: %q: must name 3, 5 or 7 contexts of your kubeconfig, and has %d", strings.Join(o.contexts, ","), n)
	}
	clients, err := p.clientsOf(cmd.Context(), o.contexts, name)
	if err != nil {
		return err
	}
	q, err := lock.NewQuorum(clients...)
	if err != nil {
		return usageError("--contexts: %s: %w", strings.Join(o.contexts, ","), err)
	}
	s := &supervisor{plugin: p, caught: caught, terminal: openTerminal(), grace: o.grace}
	err = o.runUnderQuorum(cmd.Context(), q, name, command{path: path, arguments: args[1:]}, s)
	o.closeClients(context.WithoutCancel(cmd.Context()), p, clients, !errors.Is(err, lock.ErrHeld))
	s.terminal.passOnCtrlC()
	return err
}

// restTime is how much longer the other clusters may take to end their holds, once a majority has done so
// and others can have the lock.
const restTime = time.Second

// closeClients ends what is left of the hold in each cluster. If there was one, it says where it may last.
func (o *runOptions) closeClients(ctx context.Context, p *plugin, clients []*lock.Client, held bool) {
	ctx, cancel := context.WithTimeout(ctx, closeTime)
	defer cancel()
	errs, closed := make([]error, len(clients)), atomic.Int32{}
	var closing sync.WaitGroup
	for i, c := range clients {
		closing.Go(func() {
			if errs[i] = c.Close(ctx); errs[i] == nil && int(closed.Add(1)) == len(clients)/2+1 {
				time.AfterFunc(restTime, cancel)
			}
		})
	}
	closing.Wait()
	for i, err := range errs {
		if err != nil && held {
			why, _, _ := strings.Cut(err.Error(), "\n") // the rest says that the time is over
			p.say("in %s, the lock may be held until its lease is over: %s", o.contexts[i], why)
		}
	}
}

// clientsOf returns a client for each context of the kubeconfig. All have the namespace that -n names, or
// that of their context. Where a cluster does not have the lock, people are told.
func (p *plugin) clientsOf(ctx context.Context, contexts []string, lockName string) (clients []*lock.Client, err error) {
	for _, name := range contexts {
		flags, given := genericclioptions.NewConfigFlags(true), p.kubectlFlags
		flags.Context, flags.KubeConfig, flags.Namespace = &name, given.KubeConfig, given.Namespace
		flags.Impersonate, flags.ImpersonateUID, flags.ImpersonateGroup = given.Impersonate, given.ImpersonateUID, given.ImpersonateGroup
		in := *p
		in.kubectlFlags = flags
		c, err := in.connect()
		if err != nil {
			return nil, usageError("--contexts: %s: %w", name, err)
		}
		locks, err := lock.NewClient(c.config, lock.Namespace(c.namespace))
		if err != nil {
			return nil, err
		}
		clients = append(clients, locks)
		go func() {
			if _, err := c.lock(ctx, lockName); exitCode(err) == exitNoLock {
				p.say("the cluster %s does not count: %v", name, err)
			}
		}()
	}
	return clients, nil
}

// runUnderQuorum acquires the lock, runs the command under it and releases it.
func (o *runOptions) runUnderQuorum(ctx context.Context, q *lock.Quorum, name string, cmd command, s *supervisor) error {
	h, err := o.acquireQuorum(ctx, q, name, s)
	if err != nil {
		return err
	}
	token := strconv.FormatInt(h.Token(), 10)
	cmd.mark = markEnv + "=" + os.Getenv(markEnv) + name + "/" + token + " "
	cmd.environment = append(os.Environ(), cmd.mark, v1alpha1.LockNameEnv+"="+name, v1alpha1.TokenEnv+"="+token)
	result, lost := s.supervise(h, cmd) //nolint:contextcheck // the context of the hold is what counts
	err = h.Release(ctx)
	switch {
	case lost != nil:
		return exitError{exitLost, lost}
	case errors.Is(err, lock.ErrNotHeld):
		return exitError{exitLost, err}
	case err != nil:
		s.say("%v: the hold ends with its lease", err)
	}
	return result
}

// acquireQuorum takes the lock, unless a signal comes first.
func (o *runOptions) acquireQuorum(ctx context.Context, q *lock.Quorum, name string, s *supervisor) (*lock.QuorumHold, error) {
	ctx, stop := interruptible(ctx, s.caught)
	late := time.AfterFunc(answerIsLate, func() { s.say("waiting for %s in a majority of %s", name, strings.Join(o.contexts, ", ")) })
	h, err := q.Acquire(ctx, name, o.lockOptions()...)
	late.Stop()
	stop()
	if interrupted := context.Cause(ctx); !errors.Is(interrupted, context.Canceled) {
		if h != nil {
			_ = h.Release(ctx) // closing the clients tries again, and reports an error
		}
		return nil, interrupted
	}
	switch {
	case errors.Is(err, lock.ErrNoLock):
		return nil, exitError{exitNoLock, err}
	case errors.Is(err, lock.ErrHeld):
		return nil, exitWith(exitTimedOut, "DistLock %q was not granted within %s: %w", name, o.wait, err)
	}
	return h, err
}
