package acquire

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	requests "github.com/distlock-dev/distlock/internal/request"
)

// This file keeps a request's queue position although its claim is created late. The controller orders claims by their
// creation time, but a request can first wait in the client, or lose its claim and create another. Later requests of other
// clients would then overtake it. So the client remembers the "arrival", when the request began to wait, and adds the time
// since then to the claim's aheadSeconds.

// beginWait records the request's arrival, unless it continues the wait of an earlier request.
func (r *request) beginWait(now time.Time) { r.options.arrived = cmp.Or(r.options.arrived, now) }

// backdate queues a new claim as of its request's arrival (rule: order).
func backdate(claim *v1alpha1.LockClaim, waited time.Duration) {
	if waited < time.Second {
		return
	}
	ahead := waited + time.Duration(ptr.Deref(claim.Spec.AheadSeconds, 0))*time.Second
	claim.Spec.AheadSeconds = new(int32(min(ahead, requests.MaxAhead) / time.Second)) //nolint:gosec // at most an hour
	lockclaim.AnnotateWaited(claim, waited)
}

// claimDeletedError is the ErrLost of a request whose claim has disappeared while it was waiting.
type claimDeletedError struct {
	name    string
	arrived time.Time
}

// Error implements error.
func (e claimDeletedError) Error() string {
	return fmt.Sprintf("%v: LockClaim %s was deleted", lockerr.ErrLost, e.name)
}

// Unwrap returns ErrLost.
func (claimDeletedError) Unwrap() error { return lockerr.ErrLost }

// After returns the options for a request that follows one that has failed with err. If that one has lost its claim, the
// new one keeps its position. If it could not use a grant, the new one must not block the lock again at once.
func (o Options) After(err error) Options {
	deleted, _ := errors.AsType[claimDeletedError](err)
	o.arrived = deleted.arrived
	return o
}
