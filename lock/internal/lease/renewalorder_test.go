package lease

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A Shared holder stops waiting for earlier renewals while it still has time for its own.
func TestRenewalOrder_LongLineKeepsMoving(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cluster.PauseController(true)
		const others = 8
		for i := range others {
			r.grant(fmt.Sprint("other-", i), v1alpha1.Shared)
			r.runFor(moment)
		}
		l := r.start(r.grant("owner", v1alpha1.Shared))
		var renewed atomic.Int64
		r.use(only(http.MethodGet, func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			first := fmt.Sprint("other-", renewed.Add(1)-1)
			r.changeHolds(func(s protocol.State, h v1alpha1.Hold) (protocol.State, error) {
				if h.Owner != first {
					return s, protocol.ErrNotHeld
				}
				return s.Renew(h.Owner, h.FencingToken, time.Now())
			})
			return slow(600*time.Millisecond)(server, req)
		}))
		r.runUntil(l.Duration)
		r.must(l.Hold.Err())
	})
}

// While the earlier renewals of a Shared lock are succeeding in turn, a later one does not make them conflict.
func TestRenewalOrder_WaitsWhileLineMoves(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cluster.PauseController(true)
		const others = 3
		for i := range others {
			r.grant(fmt.Sprint("other-", i), v1alpha1.Shared)
			r.runFor(moment)
		}
		l := r.start(r.grant("owner", v1alpha1.Shared))
		var renewed atomic.Int64
		r.use(func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method != http.MethodGet {
				if renewed.Load() < others {
					t.Errorf("it renews after %d of %d earlier holders", renewed.Load(), others)
				}
				return healthy(server, req)
			}
			first := fmt.Sprint("other-", renewed.Add(1)-1)
			r.changeHolds(func(s protocol.State, h v1alpha1.Hold) (protocol.State, error) {
				if h.Owner != first {
					return s, protocol.ErrNotHeld
				}
				return s.Renew(h.Owner, h.FencingToken, time.Now())
			})
			return healthy(server, req)
		})
		r.runUntil(2*renewalEvery - time.Second)
		r.must(l.Hold.Err())
		if len(r.writes()) == 0 {
			t.Error("it has not renewed")
		}
	})
}
