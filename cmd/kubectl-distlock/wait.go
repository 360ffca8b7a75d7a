package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// recordRetryDelay is the least time between two reads of the lock, as during an outage or without permission to
	// watch. Jitter can double it.
	recordRetryDelay = 2 * time.Second
	// recordWatchTime is how long one watch lasts, so that one on a dead connection is replaced.
	recordWatchTime = time.Minute
)

type waitOptions struct {
	work    []string
	pending []string      // the work without a record so far; a later record can evict an earlier one
	timeout time.Duration // 0 means no limit
}

func waitCommand(p *cli.Plugin) *cobra.Command {
	o := &waitOptions{}
	cmd := &cobra.Command{
		Use:   "wait NAME",
		Short: "Wait until run-once work has succeeded",
		Long: fmt.Sprintf(`Wait until a lock records that run-once work has succeeded, such as a migration. The record outlives
the Job that did the work. If it already exists, wait exits at once. Repeat --done to
wait for several records.

wait holds nothing, needs no controller, and continues through API server outages. It needs permission
to get the lock. Unless it may also watch the lock, it reads the lock every few seconds.

Exit codes: %d the lock has no spec.remember or has spec.hub, %d lock not found, %d timed out,
%d+N interrupted by signal N.`, cli.ExitUsage, cli.ExitNoLock, cli.ExitTimedOut, cli.ExitSignal),
		Example: cli.Examples(`
			# In an init container, start the pod only after its migration
			kubectl distlock wait migrations --done schema-42
			# In a pipeline, give up after ten minutes
			kubectl distlock wait migrations --done schema-42 --timeout 10m`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(1),
		RunE:              p.RunE(o.run),
	}
	cmd.Flags().StringArrayVar(&o.work, "done", nil, "The `name` of the run-once work, such as schema-42. Required, and can be repeated.")
	cli.Restrict(cmd, "done", protocol.WorkNameRule, func() bool { return protocol.IsWorkName(o.work[len(o.work)-1]) })
	cli.DurationFlag(cmd, &o.timeout, "timeout", 0, fmt.Sprintf("Timeout, such as 5m, after which the exit code is %d. 0 waits indefinitely.", cli.ExitTimedOut))
	cli.Restrict(cmd, "timeout", "must be a duration such as 30s, 1.5h or 1d, and must not be negative", func() bool { return o.timeout >= 0 })
	return cmd
}

func (o *waitOptions) run(ctx context.Context, c *cli.Cluster, args []string) error {
	if len(o.work) == 0 {
		return cli.UsageError("--done: missing: name the run-once work to wait for, such as --done=schema-42")
	}
	name, err := cli.NameOfKind("DistLock", "NAME", args[0])
	if err != nil {
		return err
	}
	ctx, stop := cli.CancelOnSignal(ctx)
	defer stop()
	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.timeout, errWaitTimedOut)
		defer cancel()
	}
	o.pending = slices.Clone(o.work)
	err = o.awaitRecord(ctx, c, name)
	if errors.Is(err, errWaitTimedOut) {
		return cli.ExitWith(cli.ExitTimedOut, "found no record of %s in DistLock %q within %s", strings.Join(o.pending, " or "), name, o.timeout)
	}
	if err != nil {
		return err
	}
	return c.Printf("DistLock %s records that %s", name, succeeded(o.work))
}

var errWaitTimedOut = errors.New("--timeout has passed")

// succeeded returns a clause such as "a and b have succeeded".
func succeeded(work []string) string {
	if len(work) == 1 {
		return work[0] + " has succeeded"
	}
	return strings.Join(work, " and ") + " have succeeded"
}

// awaitRecord returns nil once the lock has shown every record. After one successful read it retries every error, because a
// restarting API server can deny a request or miss the lock.
func (o *waitOptions) awaitRecord(ctx context.Context, c *cli.Cluster, name string) error {
	var wasRead, failing bool
	for {
		l, err := readLockInTime(ctx, c, name)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			if err := checkKeepsRecords(l); err != nil || o.observe(l) {
				return err
			}
			if !wasRead || failing {
				c.Infof("waiting until DistLock %s records that %s", name, succeeded(o.pending))
			}
			wasRead = true
			if o.watchForRecord(ctx, c, name, l.ResourceVersion) {
				return nil
			}
		case !wasRead && isFinalAnswer(err):
			return err
		case !failing:
			c.Infof("cannot read DistLock %s, and still waiting for %s: %v", name, strings.Join(o.pending, " and "), err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait.Jitter(recordRetryDelay, 1)):
		}
	}
}

// isFinalAnswer reports whether a read has failed for another reason than an outage.
func isFinalAnswer(err error) bool {
	return cli.ExitCode(err) != cli.ExitFailed || !inspect.IsTransient(err)
}

// readLockInTime reads a lock. It returns in time even if the client's API discovery, which takes no context, hangs.
func readLockInTime(ctx context.Context, c *cli.Cluster, name string) (*v1alpha1.DistLock, error) {
	ctx, cancel := context.WithTimeout(ctx, claimant.ResponseTimeout)
	defer cancel()
	var l *v1alpha1.DistLock
	read := make(chan error, 1)
	go func() {
		var err error
		l, err = c.LockToAcquire(ctx, name)
		read <- err
	}()
	select {
	case err := <-read:
		return l, err
	case <-ctx.Done():
		return nil, c.WhyLate()
	}
}

// watchForRecord reports whether one watch has shown the last record. version is the resource version of the last read. It
// leaves every error, and every change that the watch has missed, to the next read.
func (o *waitOptions) watchForRecord(ctx context.Context, c *cli.Cluster, name, version string) bool {
	ctx, lag, stop := c.DetectLag(ctx, version, func(ctx context.Context) (string, error) {
		l := &v1alpha1.DistLock{}
		err := c.Get(ctx, c.Key(name), l)
		return l.ResourceVersion, client.IgnoreNotFound(err)
	})
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, recordWatchTime)
	defer cancel()
	w, err := c.Watch(ctx, &v1alpha1.DistLockList{}, c.NameSelector(name)) // it begins with the current version
	if err != nil {
		return false
	}
	defer w.Stop()
	for e := range w.ResultChan() {
		l, isLock := e.Object.(*v1alpha1.DistLock)
		if !isLock || e.Type == watch.Deleted || checkKeepsRecords(l) != nil {
			return false
		}
		lag.Observe(l.ResourceVersion)
		if o.observe(l) {
			return true
		}
	}
	return false
}

// observe notes the records in a version of the lock, and reports whether all have been seen.
func (o *waitOptions) observe(l *v1alpha1.DistLock) bool {
	o.pending = slices.DeleteFunc(o.pending, protocol.State{Spec: l.Spec, Status: l.Status}.HasDone)
	return len(o.pending) == 0
}

// checkKeepsRecords rejects a lock in which the record of successful work might never appear.
func checkKeepsRecords(l *v1alpha1.DistLock) error {
	switch {
	case l.Spec.Hub != nil:
		return cli.UsageError("NAME: DistLock %q has spec.hub, so it lacks the records of other clusters: wait for the lock at hub %s instead, with --context", l.Name, l.Spec.Hub.Name)
	case l.Spec.Remember == 0:
		return cli.UsageError("NAME: DistLock %q has no spec.remember, so it records no work: set it to the number of records to keep", l.Name)
	}
	return nil
}
