package backend

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// This file shows the controller that a client with waiting requests is still alive. The claims of a killed process could
// otherwise stay in the queue, and each could block the lock for a lease when it is granted. A claim that is marked as
// "unconfirmed" expires once its client has created or renewed no leased claim for lockclaim.UnconfirmedPeriod.
//
// A client might lack the permission to renew. So it marks its first waiting claim with a patch, which proves that it may,
// and later claims at their creation. A "lapse" is a whole period without a renewal, for example during an outage. After one,
// each request checks that its claim still exists.

const (
	// firstClaimRenewal lets a short wait end without any renewal.
	firstClaimRenewal = 250 * time.Millisecond
	// claimRenewalInterval is the time after a renewal or its rejection, and claimRenewalRetry that after a failure.
	claimRenewalInterval, claimRenewalRetry = lockclaim.UnconfirmedPeriod / 3, 2 * time.Second
	// earlyRenewals is how many renewals follow each other after claimRenewalRetry if the pod can be in another cluster.
	// They show soon whether the garbage collector has deleted the claim.
	earlyRenewals = 5
	// checksAfterLapse is how often each request checks its claim once that may have expired. At the first check, the
	// controller can still be about to delete it.
	checksAfterLapse = 2
)

// WaitingClaims keeps the claims of a client's waiting requests from expiring. Creating or renewing any leased claim
// renews all of them, so the cost does not depend on their number. It is safe for concurrent use.
type WaitingClaims struct {
	backend *Backend

	mu        sync.Mutex
	waiting   map[string]chan struct{} // by claim name
	stop      context.CancelFunc       // ends the renewals, which run while waiting is not empty
	mayPatch  bool
	renewed   clock.Instant // when the last successful creation or renewal was sent
	renewals  int
	checksDue int
}

// MayPatch reports whether the client is known to be able to renew claims. Only then may it create them as unconfirmed.
func (w *WaitingClaims) MayPatch() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mayPatch
}

// Add renews a claim until remove is called. sent is an instant before its creation. mayHaveExpired receives a value
// whenever the request should check that the claim still exists.
func (w *WaitingClaims) Add(name string, sent clock.Instant) (mayHaveExpired <-chan struct{}, remove func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recordRenewal(sent)
	if len(w.waiting) == 0 {
		ctx, stop := context.WithCancel(w.backend.Open)
		w.stop = stop
		w.checksDue = 0
		w.backend.Go(func() { w.keepRenewing(ctx) })
	}
	w.waiting[name] = make(chan struct{}, 1)
	return w.waiting[name], func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.waiting, name)
		if len(w.waiting) == 0 {
			w.stop()
		}
	}
}

func (w *WaitingClaims) recordRenewal(sent clock.Instant) {
	if w.mayPatch && w.backend.Now().Elapsed(w.renewed) >= lockclaim.UnconfirmedPeriod {
		w.checksDue = checksAfterLapse
	}
	if sent.Mono > w.renewed.Mono {
		w.renewed = sent
	}
}

func (w *WaitingClaims) keepRenewing(ctx context.Context) {
	retry.Sleep(ctx, firstClaimRenewal)
	for ctx.Err() == nil {
		delay := w.renewIfDue(ctx)
		w.requestChecks()
		retry.Sleep(ctx, delay)
	}
}

// renewIfDue returns the time until it should be called again. It does not use the connection of the leases.
func (w *WaitingClaims) renewIfDue(ctx context.Context) time.Duration {
	name, count, untilDue := w.nextRenewal()
	if untilDue > 0 {
		return untilDue
	}
	sent := w.backend.Now()
	_, err := w.backend.Requests.AnnotateClaim(transport.Urgent(ctx), name, lockclaim.Renewal(count), retry.RequestTimeout)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		w.recordRenewal(sent)
		w.mayPatch = true
		if w.renewsEarly() {
			return claimRenewalRetry
		}
		return claimRenewalInterval
	case apierrors.IsNotFound(err) && w.waiting[name] == nil: // its request has ended meanwhile
		return 0
	case apierrors.IsNotFound(err):
		w.checksDue = checksAfterLapse
	case retry.Rejected(err) && !errors.Is(err, lockerr.ErrUnavailable):
		if w.mayPatch || count == 1 {
			w.backend.Log.WarnContext(ctx, "Cannot patch LockClaims, so they stay in the queue if this process is killed", "err", err)
		}
		w.mayPatch = false
		return claimRenewalInterval
	}
	return claimRenewalRetry
}

// nextRenewal returns the claim to renew and the number of that renewal, or a positive time until one is due.
func (w *WaitingClaims) nextRenewal() (name string, count int, untilDue time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) == 0 {
		return "", 0, claimRenewalInterval
	}
	untilDue = claimRenewalInterval - w.backend.Now().Elapsed(w.renewed)
	if w.mayPatch && untilDue > 0 && !w.renewsEarly() {
		return "", 0, untilDue
	}
	w.renewals++
	return slices.Min(slices.Collect(maps.Keys(w.waiting))), w.renewals, 0
}

func (w *WaitingClaims) renewsEarly() bool {
	return w.renewals < earlyRenewals && !w.backend.PodOwner.isKnown.Load()
}

func (w *WaitingClaims) requestChecks() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.checksDue == 0 {
		return
	}
	w.checksDue--
	for _, mayHaveExpired := range w.waiting {
		select {
		case mayHaveExpired <- struct{}{}:
		default:
		}
	}
}
