package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

const (
	// claimCheckInterval is the time between two requests for the claim.
	claimCheckInterval = time.Second

	// The time between SIGTERM and SIGKILL: the most before an end time, and after a loss.
	maxOutageGrace = 15 * time.Second
	lossGrace      = time.Second

	// An outage that ends outageMargin before the end time must stop nothing. So an attempt that hangs is given up by then,
	// or after minAttemptTime, which leaves time for another attempt before maxOutageGrace begins.
	outageMargin   = 30 * time.Second
	minAttemptTime = 8 * time.Second
	maxAttemptTime = 30 * time.Second
)

// holdState is what is known about a hold, apart from its deadline.
type holdState struct {
	ended   error // why the work must stop now, or nil
	isLost  bool  // the next holder can be running
	failure error // of the latest request
}

// hold keeps the hold of a pipeline's job. One goroutine at a time may call attempt or refresh.
type hold struct {
	*claimant.Follower
	cluster  *cli.Cluster
	claim    *v1alpha1.LockClaim
	ttl      time.Duration
	extended time.Time // when the latest successful extension began
	state    atomic.Pointer[holdState]
}

// whyStop returns nil while the job may continue.
func (h *hold) whyStop() error {
	left := h.UntilDeadline() // before the state, which a loss changes first
	state := h.state.Load()
	grace := min(h.ttl/5, maxOutageGrace)
	if state.ended != nil || left > grace {
		return state.ended
	}
	cause := cmp.Or(state.failure, h.cluster.WhyLate())
	return fmt.Errorf("the hold of DistLock %q is about to end, because it could not be extended: %w", h.claim.Spec.LockName, cause)
}

func (h *hold) pace() claimant.Pace {
	timeout := max(h.UntilDeadline()-outageMargin, minAttemptTime)
	return claimant.Pace{Interval: claimCheckInterval, Timeout: min(timeout, maxAttemptTime)}
}

// attempt calls refresh, and records its failure.
func (h *hold) attempt(ctx context.Context) error {
	err := h.refresh(ctx)
	if err == nil {
		return nil
	}
	if cli.ExitCode(err) == cli.ExitLost {
		h.state.Store(&holdState{ended: err, isLost: true})
		h.SetDeadline(time.Now().Add(min(h.UntilDeadline(), lossGrace)))
		return err
	}
	next := *h.state.Load()
	next.failure = err
	h.state.Store(&next)
	return err
}

// refresh reads the claim, and extends it if that is due. It fails with cli.ExitLost if the hold has ended.
func (h *hold) refresh(ctx context.Context) error {
	began := time.Now()
	claim, err := h.Read(ctx, h.claim)
	if err != nil {
		return err
	}
	if lockclaim.IsLost(claim) {
		return cli.ExitWith(cli.ExitLost, "LockClaim %q has lost DistLock %q", claim.Name, claim.Spec.LockName)
	}
	next := holdState{}
	if lockclaim.IsRevoked(claim) {
		next.ended = fmt.Errorf("the hold of DistLock %q was revoked", claim.Spec.LockName)
	}
	if began.Sub(h.extended) >= claimant.ExtensionInterval(h.ttl) {
		if err := h.extend(ctx); err != nil {
			return err
		}
		h.extended = began
	}
	h.state.Store(&next)
	return nil
}

// extend extends the hold, and moves its deadline.
func (h *hold) extend(ctx context.Context) error {
	began := time.Now()
	claim, err := h.Extend(ctx, h.claim, h.ttl)
	if err != nil {
		return err
	}
	if lockclaim.HoldEnd(claim).IsZero() { // the controller has yet to start the time
		h.SetDeadline(began.Add(h.ttl))
		return nil
	}
	return h.Observe(ctx, claim)
}
