package lock_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Renewals back off after a conflict. Otherwise failing retries would occupy the API server until the leases expired.
func TestRenewal_BacksOffOnConflict(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.taken()
		p.behave(only("PUT distlocks/status", func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return answered(req, http.StatusConflict, nil), nil
		}))
		began := time.Now()
		clock.Jump(5*time.Second, 5*time.Second) // a renewal is due
		p.awaitRequests(t, "PUT distlocks/status", 6)
		if took := time.Since(began); took < 1500*time.Millisecond {
			t.Errorf("it tried 6 times within %s", took)
		}
		clock.Jump(10*time.Second, 10*time.Second)
		wantLost(t, h, 10*time.Second)
		p.behave(nil)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// 60 programs with a lease of 15 seconds would renew one lock twelve times a second, and keep
// each other from it.
func TestLease_LongerWithManySharedHolds(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		l.Status.FencingToken = 1
		for i := range 60 {
			h := stored(fmt.Sprint("other-", i), 3600)
			h.Mode = v1alpha1.Shared
			l.Status.Holders = append(l.Status.Holders, h)
		}
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		h, err := newProgram(t, ns).Acquire(t.Context(), "ledger", lock.Shared())
		fixture.Must(t, err)
		if got := read(t, l).Status.Holders[60]; got.Owner != h.Owner() || *got.LeaseDurationSeconds != 90 {
			t.Errorf("%s has %d seconds, want 90 for %s", got.Owner, *got.LeaseDurationSeconds, h.Owner())
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
