// Package pipeline is the background process of the GitHub action and the GitLab template. It extends a hold as
// extend --while-pid does, and also stops the pipeline's job before the hold ends.
//
// It prints one line when it has extended the hold for the first time. For a job of several steps, it later prints the reason
// for a stop as a second line, and the end of its standard input means that the job has no more steps to stop.
package pipeline

import (
	"context"
	"io"
	"os"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/printable"
)

const (
	// stopCheckInterval is how often the hold's state and the processes of a stopping job are checked.
	stopCheckInterval = 50 * time.Millisecond
	// maxGrace is the longest time between SIGTERM and SIGKILL. A revoked job gets all of it.
	maxGrace = 30 * time.Second
	// trapTime is how long before SIGKILL the job's own shell can run its trap, even though its commands are still running.
	trapTime = 500 * time.Millisecond
)

// Protect keeps a claim's end time ttl ahead until ctx ends. If it has to stop the job, it fails with cli.ExitLost afterwards.
func Protect(ctx context.Context, c *cli.Cluster, f *claimant.Follower, claim *v1alpha1.LockClaim, ttl time.Duration, job supervisor.PipelineJob) error {
	h := &hold{Follower: f, cluster: c, claim: claim, ttl: ttl}
	h.state.Store(&holdState{})
	if err := cli.RetryUntilResponse(ctx, h.refresh); err != nil {
		return err
	}
	hasEnded, err := announce(c, job)
	if err != nil {
		return err
	}
	// The job's processes can outlive the runner while they are stopping.
	keeping, stopKeeping := context.WithCancel(context.WithoutCancel(ctx))
	defer stopKeeping()
	go h.Poll(keeping, h.pace, h.attempt)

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
	mayStartStep := func() bool { return !job.IsScript && !hasEnded.Load() && ctx.Err() == nil }
	stop(ctx, job, h, mayStartStep, stopKeeping)
	return cli.ExitWith(cli.ExitLost, "this job was stopped")
}

// announce tells the caller that the job is protected. Its result becomes true when the job has no more steps.
func announce(c *cli.Cluster, job supervisor.PipelineJob) (*atomic.Bool, error) {
	hasEnded := &atomic.Bool{}
	if err := c.Printf("extended"); err != nil {
		return nil, err
	}
	if job.IsScript {
		return hasEnded, os.Stdout.Close() // the script is reading until the end
	}
	go func() {
		_, _ = io.Copy(io.Discard, c.In) // an error is an end too
		hasEnded.Store(true)
	}()
	return hasEnded, nil
}

// stop returns when the job's processes have ended, and no further step can start. It calls stopKeeping as soon as they
// have ended, so that the steps for a failure cannot keep a revoked hold. It gives up on a process that survives SIGKILL,
// such as one under sudo, once ctx has ended.
func stop(ctx context.Context, job supervisor.PipelineJob, h *hold, mayStartStep func() bool, stopKeeping func()) {
	began := time.Now()
	stopping := job.Terminate()
	ticker := time.NewTicker(stopCheckInterval)
	defer ticker.Stop()
	for range ticker.C {
		awaitsSteps := mayStartStep()
		if awaitsSteps {
			stopping.KillOrdinarySteps()
		}
		if h.state.Load().isLost { // the next holder can be running, so no worker may wait for its parent
			stopping.TerminateWorkers()
		}
		if !stopping.Advance() {
			stopKeeping()
			if !awaitsSteps {
				return
			}
			continue
		}
		left := min(maxGrace-time.Since(began), h.UntilDeadline())
		switch {
		case left <= 0:
			stopping.Kill()
			if ctx.Err() != nil {
				return
			}
		case left <= trapTime:
			stopping.ResumeShells()
		}
	}
}
