package main

// This file is the background process of the GitHub action and the GitLab template. It extends a hold as --while-pid
// does, and also stops the pipeline's job before the hold ends. Its flags are hidden, because only those two use them.
//
// It prints one line when it has extended the hold for the first time. With --stop-steps, it later prints the reason for a
// stop as a second line, and the end of its standard input means that the job has no more steps to stop.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/net"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

const (
	// claimCheckInterval is the pause between two requests for the claim.
	claimCheckInterval = time.Second
	// stopCheckInterval is how often the hold's state and the processes of a stopping job are checked.
	stopCheckInterval = 50 * time.Millisecond

	// The time between SIGTERM and SIGKILL: the most before an end time, after a revocation, and after a loss.
	maxOutageGrace  = 15 * time.Second
	revocationGrace = 30 * time.Second
	lossGrace       = time.Second

	// An outage that ends outageMargin before the end time must stop nothing. So an attempt that hangs is given up by then,
	// or after minAttemptTime, which leaves time for another attempt before maxOutageGrace begins.
	outageMargin   = 30 * time.Second
	minAttemptTime = 8 * time.Second
	maxAttemptTime = 30 * time.Second

	// postStepVariable is in the environment of the GitHub action's post step, which releases the lock.
	postStepVariable = "STATE_keeper"
)

// pipelineOptions has the mark of the job to stop, as NAME=VALUE, in one of its fields. See supervisor.PipelineJob.
type pipelineOptions struct {
	stopSteps  string
	stopScript string
}

func (o *pipelineOptions) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.stopSteps, "stop-steps", "", "Stop the steps that --while-pid starts with this environment entry before the hold ends.")
	cmd.Flags().StringVar(&o.stopScript, "stop-script", "", "Stop --while-pid and the processes with this environment entry before the hold ends.")
	utilruntime.Must(cmd.Flags().MarkHidden("stop-steps"))
	utilruntime.Must(cmd.Flags().MarkHidden("stop-script"))
}

func (o *pipelineOptions) job(runner int) supervisor.PipelineJob {
	if o.stopScript != "" {
		return supervisor.PipelineJob{Mark: o.stopScript, Runner: runner, IsScript: true}
	}
	return supervisor.PipelineJob{Mark: o.stopSteps, Runner: runner, Except: postStepVariable}
}

// holdState is what is known about a pipeline's hold.
type holdState struct {
	deadline time.Time // for SIGKILL, by this machine's clock
	ended    error     // why the work must stop now, or nil
	failure  error     // of the latest request
}

// pipelineHold keeps the hold of a pipeline's job. Only state is safe for concurrent use.
type pipelineHold struct {
	*extendOptions
	cluster  *cli.Cluster
	server   *serverclock.Clock
	claim    *v1alpha1.LockClaim
	extended time.Time // when the latest successful extension began
	state    atomic.Pointer[holdState]
}

// protectJob extends a hold until ctx ends. If it has to stop the job, it returns the reason afterwards.
func (o *extendOptions) protectJob(ctx context.Context, c *cli.Cluster, server *serverclock.Clock, claim *v1alpha1.LockClaim) error {
	h := &pipelineHold{extendOptions: o, cluster: c, server: server, claim: claim}
	h.state.Store(&holdState{})
	if err := cli.RetryUntilResponse(ctx, h.refresh); err != nil {
		return err
	}
	job := o.job(o.whilePID)
	hasEnded, err := h.announce(job)
	if err != nil {
		return err
	}
	// The job's processes can outlive the runner while they are stopping.
	keeping, stopKeeping := context.WithCancel(context.WithoutCancel(ctx))
	defer stopKeeping()
	go wait.UntilWithContext(keeping, h.attempt, claimCheckInterval)

	var reason error
	err = wait.PollUntilContextCancel(ctx, stopCheckInterval, true, func(context.Context) (bool, error) {
		reason = h.whyStop()
		return reason != nil && supervisor.CanStopPipelineJobs() && !hasEnded.Load(), nil
	})
	if err != nil {
		return err
	}
	c.Infof("stopping this job: %v", reason)
	if !job.IsScript {
		_ = c.Printf("%s", printable.Line(reason.Error())) // the job must stop even if nothing is reading
	}
	h.stop(ctx, job, hasEnded)
	return cli.ExitWith(cli.ExitLost, "this job was stopped")
}

// announce tells the caller that the job is protected. Its result becomes true when the job has no more steps.
func (h *pipelineHold) announce(job supervisor.PipelineJob) (*atomic.Bool, error) {
	hasEnded := &atomic.Bool{}
	if err := h.cluster.Printf("extended"); err != nil {
		return nil, err
	}
	if job.IsScript {
		return hasEnded, os.Stdout.Close() // the script is reading until the end
	}
	go func() {
		_, _ = io.Copy(io.Discard, h.cluster.In) // an error is an end too
		hasEnded.Store(true)
	}()
	return hasEnded, nil
}

// whyStop returns nil while the job may continue.
func (h *pipelineHold) whyStop() error {
	state := h.state.Load()
	grace := min(h.duration/5, maxOutageGrace)
	if state.ended != nil || claimant.Until(state.deadline) > grace {
		return state.ended
	}
	cause := cmp.Or(state.failure, h.cluster.WhyLate())
	return fmt.Errorf("the hold of DistLock %q is about to end, because it could not be extended: %w", h.claim.Spec.LockName, cause)
}

// stop returns when the job's processes have ended, and no further step can succeed. It gives up on a process that
// survives SIGKILL, such as one under sudo, once ctx has ended.
func (h *pipelineHold) stop(ctx context.Context, job supervisor.PipelineJob, hasEnded *atomic.Bool) {
	began := time.Now()
	stopping := job.Terminate()
	ticker := time.NewTicker(stopCheckInterval)
	defer ticker.Stop()
	for range ticker.C {
		mayStartStep := !stopping.HasFailed() && !hasEnded.Load() && ctx.Err() == nil
		if mayStartStep {
			stopping.KillNextStep()
		}
		if !stopping.IsRunning() && !mayStartStep {
			return
		}
		hasTime := time.Since(began) < revocationGrace && claimant.Until(h.state.Load().deadline) > 0
		if hasTime {
			continue
		}
		stopping.Kill()
		if ctx.Err() != nil {
			return
		}
	}
}

// attempt calls refresh, and records its failure.
func (h *pipelineHold) attempt(ctx context.Context) {
	next := *h.state.Load()
	timeout := max(claimant.Until(next.deadline)-outageMargin, minAttemptTime)
	ctx, cancel := context.WithTimeout(ctx, min(timeout, maxAttemptTime))
	defer cancel()
	err := h.refresh(ctx)
	if err == nil {
		return
	}
	next.failure = err
	if cli.ExitCode(err) == cli.ExitLost {
		next.ended = err
		next.deadline = earlier(next.deadline, time.Now().Add(lossGrace))
	}
	h.state.Store(&next)
	// After an outage, the connection can stay silent for longer than the hold lasts.
	if transport, err := rest.TransportFor(h.cluster.Config); err == nil {
		net.CloseIdleConnectionsFor(transport)
	}
}

// refresh reads the claim, and extends it if that is due. It fails with cli.ExitLost if the hold has ended.
func (h *pipelineHold) refresh(ctx context.Context) error {
	began := time.Now()
	claim := &v1alpha1.LockClaim{}
	if err := h.cluster.Get(ctx, client.ObjectKeyFromObject(h.claim), claim); client.IgnoreNotFound(err) != nil {
		return err
	}
	switch {
	case claim.UID != h.claim.UID:
		return errClaimEnded(h.claim)
	case lockclaim.IsLost(claim):
		return cli.ExitWith(cli.ExitLost, "LockClaim %q has lost DistLock %q", claim.Name, claim.Spec.LockName)
	}
	next := holdState{deadline: h.state.Load().deadline}
	if lockclaim.IsRevoked(claim) {
		next.ended = fmt.Errorf("the hold of DistLock %q was revoked", claim.Spec.LockName)
	}
	if began.Sub(h.extended) >= h.interval() {
		deadline, err := h.extendOnce(ctx)
		if err != nil {
			return err
		}
		next.deadline = deadline
		h.extended = began
	}
	h.state.Store(&next)
	return nil
}

// extendOnce extends the hold, and returns its new deadline.
func (h *pipelineHold) extendOnce(ctx context.Context) (time.Time, error) {
	began := time.Now()
	claim, err := h.extend(ctx, h.cluster, h.server, h.claim)
	if err != nil {
		return time.Time{}, err
	}
	end := lockclaim.HoldEnd(claim)
	if end.IsZero() { // the controller has yet to start the time
		return began.Add(h.duration), nil
	}
	return claimant.Deadline(ctx, h.server, end)
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
