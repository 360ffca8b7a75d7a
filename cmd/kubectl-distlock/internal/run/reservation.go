//go:build unix

package run

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// littleTime is the remaining time of a reservation below which run warns.
	littleTime = 10 * time.Minute
	// Bounds of the interval at which a reservation is reread.
	minRereadInterval = 250 * time.Millisecond
	maxRereadInterval = 10 * time.Second
)

// withOwnHolds returns the holds that enclose this process, and the reservations that it may share.
// It fails if the command's reservation has ended, or if it would have to guess which one the command is meant for.
func withOwnHolds(ctx context.Context, c *cli.Cluster, names string) (enclosing.Holds, error) {
	if err := claimant.CheckNotEnded(ctx, c, names); isFinal(err) { // underReservation repeats a failed check
		return nil, err
	}
	own, _ := claimant.HoldsToShare(ctx, c, names) // after an error, the request queues as any other
	for _, claim := range own {
		if !lockclaim.IsRevoked(claim) {
			continue
		}
		revoked := cli.ExitWith(cli.ExitLost, "you hold DistLock %q, but it was revoked, so stop its work and run: %s", claim.Spec.LockName, claimant.ReleaseCommand(c, claim))
		if claimant.IsInEnv(claim) {
			return nil, revoked
		}
		c.Infof("%v", revoked)
	}
	if len(own) == 0 || claimant.NotEnclosed(ctx, c, names) == "" {
		return nil, nil
	}
	outer := enclosing.FromEnv("")
	own, err := claimant.SelectToShare(ctx, c, own, names)
	for _, claim := range own {
		outer = outer.With(claim.Spec.LockName, claim.Status.FencingToken, enclosing.Owner(protocol.ClaimOwner(claim.UID)))
	}
	return outer, err
}

// isNamedInEnv reports whether the environment names a reservation, or a hold of one of the locks.
func isNamedInEnv(names string) bool {
	outer := enclosing.FromEnv("")
	hasHold := func(name string) bool { return len(outer[name]) > 0 }
	return os.Getenv(enclosing.ClaimEnv) != "" || slices.ContainsFunc(protocol.LockNames(names), hasHold)
}

// suggestReentrant explains that the caller's own reservation blocks the request. This is not an error, because
// another script of the same user may release it.
func (o *runOptions) suggestReentrant(ctx context.Context, c *cli.Cluster, names string) {
	if o.reentrant {
		return
	}
	own := claimant.FirstOwnHold(ctx, c, names)
	if own == nil {
		return
	}
	held := own.Spec.LockName
	c.Infof("you hold %s yourself: %s", protocol.PrintableName(held), attribution.Summary(lockclaim.AttributionOf(own), "you", time.Now()))
	shareable := claimant.MayShare(own) && !claimant.InPipeline() && !lockclaim.IsRevoked(own)
	if o.once == "" && held == names && shareable {
		c.Infof("to run under that hold instead of waiting for it, add --reentrant")
		return
	}
	c.Infof("to release that hold instead of waiting for it, stop its work and run: %s", claimant.ReleaseCommand(c, own))
}

// reservation follows the end time of the claim that a reentrant command runs under.
type reservation struct {
	*claimant.Follower
	cluster *cli.Cluster
	hold    *lock.Hold
	claim   *v1alpha1.LockClaim // nil until it is known
}

// underReservation is followReservation for a hold of the named locks that run has just obtained. It fails if the
// command's reservation has ended during the request, which has then obtained a new hold.
func underReservation(ctx context.Context, c *cli.Cluster, names string, h *lock.Hold) (untilEnd func() time.Duration, err error) {
	inTime, cancel := context.WithTimeout(ctx, maxRereadInterval)
	defer cancel()
	if err := claimant.CheckNotEnded(inTime, c, names); err != nil {
		return nil, err
	}
	return followReservation(ctx, c, h)
}

// followReservation returns the supervisor's UntilEnd for a hold, which is nil unless the hold belongs to a claim.
func followReservation(ctx context.Context, c *cli.Cluster, h *lock.Hold) (untilEnd func() time.Duration, err error) {
	if !strings.HasPrefix(h.Owner(), protocol.ClaimOwner("")) {
		return nil, nil
	}
	server, err := c.ServerClock()
	if err != nil {
		return nil, err
	}
	r := &reservation{Follower: claimant.NewFollower(c, server), cluster: c, hold: h}
	inTime, cancel := context.WithTimeout(ctx, maxRereadInterval)
	defer cancel()
	if err := r.read(inTime); err != nil {
		c.Infof("warning: the end time of the hold is unknown, so the command might outlast it: %v", err)
	}
	if left := r.UntilDeadline(); left > 0 && left < littleTime {
		c.Infof("warning: the reservation ends in %s, and the command is stopped before then; for more time, run: %s",
			left.Round(time.Second), c.Suggest("extend", r.claim.Spec.LockName, "--for", "1h"))
	}
	go r.Poll(ctx, r.pace, r.read) // to notice extensions
	return r.UntilDeadline, nil
}

func (r *reservation) pace() claimant.Pace {
	interval := max(r.UntilDeadline()/10, minRereadInterval)
	return claimant.Pace{Interval: min(interval, maxRereadInterval), Timeout: maxRereadInterval}
}

// read updates the deadline. After an error, the last one stays in force.
func (r *reservation) read(ctx context.Context) error {
	if r.claim == nil {
		l, err := r.cluster.Lock(ctx, protocol.LockNames(r.hold.Name())[0])
		if err != nil {
			return err
		}
		stored, _ := protocol.State{Status: l.Status}.Hold(r.hold.Owner())
		if stored.Ref == nil || stored.LeaseDurationSeconds != nil {
			return nil
		}
		r.claim = &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{
			Namespace: protocol.NamespaceOf(stored.Ref, l.Namespace),
			Name:      stored.Ref.Name,
			UID:       types.UID(strings.TrimPrefix(r.hold.Owner(), protocol.ClaimOwner(""))),
		}}
	}
	claim, err := r.Read(ctx, r.claim)
	if err != nil {
		return err
	}
	r.claim = claim
	return r.Observe(ctx, claim)
}
