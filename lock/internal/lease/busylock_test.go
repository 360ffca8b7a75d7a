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

// A Shared waiter that joins an open watch learns of a grant that was stored just before, instead of leaving it unused.
func TestSubscribe_GrantBeforeJoining(t *testing.T) {
	withRig(t, func(r *rig) {
		waiter := v1alpha1.Waiter{Owner: "owner", Mode: v1alpha1.Shared}
		first, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer first.Close()
		r.runFor(moment)
		r.grant(waiter.Owner, waiter.Mode)
		r.runFor(moment)
		second, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer second.Close()
		r.runFor(moment)
		learns := !second.Complete() // it then reads the lock
		for len(second.Versions()) > 0 {
			lock := <-second.Versions()
			learns = learns || len(lock.Status.Holders) > 0
		}
		if !learns {
			t.Error("the waiter misses its grant")
		}
	})
}

// An Exclusive waiter that joins an open watch after its grant reads the lock, because that watch never repeats the grant.
func TestSubscribe_ExclusiveGrantBeforeJoining(t *testing.T) {
	withRig(t, func(r *rig) {
		first, err := r.backend.Watches.Subscribe(r.t.Context(), "a", v1alpha1.Waiter{Owner: "first", Mode: v1alpha1.Exclusive})
		r.must(err)
		defer first.Close()
		r.runFor(moment)
		v := r.backend.View("a")
		read, err := v.Read(r.t.Context(), r.now())
		r.must(err)
		s, err := protocol.StateOf(read.Lock)
		r.must(err)
		waiter := v1alpha1.Waiter{Owner: "second", Mode: v1alpha1.Exclusive, Client: r.backend.ID, LeaseDurationSeconds: new(int32(15))}
		s, err = s.Grant(waiter, time.Now())
		r.must(err)
		_, err = v.Write(r.t.Context(), r.backend.Requests, read.Lock, s.Status, time.Second)
		r.must(err)
		r.runFor(moment)
		second, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer second.Close()
		if second.Complete() && len(second.Versions()) == 0 {
			t.Error("the waiter misses its grant")
		}
	})
}
