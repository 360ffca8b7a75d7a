package claimant

// This file has what extend --while-pid, a pipeline's job and a reentrant run share. Each of them polls a claim whose hold
// has an end time, through outages, and moves that time or stops its work before then.

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

// endMargin covers the second by which the API server's time can be behind, and the time to kill a command.
const endMargin = time.Second + 250*time.Millisecond

// Follower follows the end time of one claim. It is safe for concurrent use.
type Follower struct {
	cluster  *cli.Cluster
	server   *serverclock.Clock
	deadline atomic.Pointer[time.Time] // for killing the work, by this machine's clock; nil while no end is known
}

// NewFollower returns a Follower that knows of no end time yet. server is the clock that ends the hold.
func NewFollower(c *cli.Cluster, server *serverclock.Clock) *Follower {
	return &Follower{cluster: c, server: server}
}

// Read returns the present state of a claim. It fails with cli.ExitLost if the claim with that UID is gone.
func (f *Follower) Read(ctx context.Context, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	now := &v1alpha1.LockClaim{}
	if err := f.cluster.Get(ctx, client.ObjectKeyFromObject(claim), now); client.IgnoreNotFound(err) != nil {
		return nil, err
	}
	if now.UID != claim.UID {
		return nil, errClaimEnded(claim)
	}
	return now, nil
}

// Extend moves a claim's end time to at least d from now, and returns the claim. It fails with cli.ExitLost if the claim is
// gone. The update conflicts with the controller's deletion of an expired claim, so only one of them succeeds.
func (f *Follower) Extend(ctx context.Context, claim *v1alpha1.LockClaim, d time.Duration) (*v1alpha1.LockClaim, error) {
	var next *v1alpha1.LockClaim
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() (err error) {
		next, err = f.Read(ctx, claim)
		if err != nil {
			return err
		}
		wanted := d
		if next.Status.GrantTime != nil { // otherwise the time has yet to start
			now, err := f.server.Ask(ctx)
			if err != nil {
				return err
			}
			wanted += now.Sub(next.Status.GrantTime.Time)
		}
		if wanted <= lockclaim.HoldFor(next) {
			return nil
		}
		patch := client.MergeFromWithOptions(next.DeepCopy(), client.MergeFromWithOptimisticLock{})
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.HoldForAnnotation, lockclaim.HoldForValue(wanted))
		err = f.cluster.Patch(ctx, next, patch)
		if apierrors.IsNotFound(err) {
			return errClaimEnded(claim)
		}
		return err
	})
	return next, err
}

// ExtensionInterval returns how often to repeat an extension by d.
func ExtensionInterval(d time.Duration) time.Duration { return min(d/4, time.Minute) }

func errClaimEnded(claim *v1alpha1.LockClaim) error {
	return cli.ExitWith(cli.ExitLost, "the hold has ended: LockClaim %q reached its end time or was deleted", claim.Name)
}

// Observe sets the deadline from a claim's end time, if it has one. If the API server does not respond, it fails, and the
// last deadline stays in force.
func (f *Follower) Observe(ctx context.Context, claim *v1alpha1.LockClaim) error {
	end := lockclaim.HoldEnd(claim)
	if end.IsZero() {
		return nil
	}
	asked := time.Now()
	now, err := f.server.Ask(ctx)
	if err != nil {
		return err
	}
	f.SetDeadline(asked.Add(end.Sub(now) - endMargin))
	return nil
}

// SetDeadline sets when the work must be killed, by this machine's clock.
func (f *Follower) SetDeadline(deadline time.Time) { f.deadline.Store(&deadline) }

// UntilDeadline returns the time until the work must be killed, or math.MaxInt64 if no end is known. It uses whichever clock
// has advanced more, because the monotonic one can stop while the machine is suspended.
func (f *Follower) UntilDeadline() time.Duration {
	deadline := f.deadline.Load()
	if deadline == nil {
		return math.MaxInt64
	}
	return min(time.Until(*deadline), time.Until(deadline.Round(0)))
}

// Pace is the timing of one attempt of Follower.Poll. Both durations count from the start of the attempt.
type Pace struct {
	// Interval is the least time until the next attempt.
	Interval time.Duration
	// Timeout ends the attempt's context.
	Timeout time.Duration
}

// Poll calls attempt at once, and then repeatedly until ctx ends, whether or not it fails. It calls pace before each attempt.
func (f *Follower) Poll(ctx context.Context, pace func() Pace, attempt func(context.Context) error) {
	for ctx.Err() == nil {
		p := pace()
		next := time.After(p.Interval)
		inTime, cancel := context.WithTimeout(ctx, p.Timeout)
		err := attempt(inTime)
		cancel()
		if err != nil {
			f.reconnect()
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// reconnect closes the idle connections. After an outage, one can stay silent for longer than the hold lasts.
func (f *Follower) reconnect() {
	if transport, err := rest.TransportFor(f.cluster.Config); err == nil {
		net.CloseIdleConnectionsFor(transport)
	}
}
