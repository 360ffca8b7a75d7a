package lease

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

const hedgeDelay = leaseTime / 5

// connection returns the connection that the next write would use.
func (r *rig) connection() *transport.Conn {
	conn, done := r.backend.Renewals.Reserve()
	done()
	return conn
}

// A write without a response is repeated on another connection, and the first attempt is aborted afterwards.
func TestHedge_SilentConnection(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		before := r.connection()
		r.use(writesInTurn(silent))
		r.must(l.renew(r.t.Context(), nil))
		r.wantWrites(0, hedgeDelay)
		r.wantBetween("the duration", r.elapsed(), hedgeDelay, hedgeDelay)
		if r.connection() == before {
			r.t.Error("the silent connection is still in use")
		}
	})
}

// The failure of a later attempt does not end the wait for a slow one.
func TestHedge_SlowAttemptSucceeds(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		const delay = hedgeDelay + time.Second
		r.use(func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			if r.elapsed() == 0 {
				return slow(delay)(server, req)
			}
			return unavailable(server, req)
		})
		r.must(l.renew(r.t.Context(), nil))
		r.wantBetween("the duration", r.elapsed(), delay, delay)
	})
}

// An attempt that finds the hold gone or revoked does not wait for the others.
func TestHedge_LossEndsAllAttempts(t *testing.T) {
	type loss struct {
		change func(protocol.State, v1alpha1.Hold) (protocol.State, error)
		want   error
	}
	eachCase(t, map[string]loss{
		"removed": {change: remove, want: lockerr.ErrLost},
		"revoked": {change: revoke, want: lockerr.ErrRevoked},
	}, func(r *rig, c loss) {
		l := r.hold()
		r.changeHolds(c.change)
		r.use(writesInTurn(silent))
		r.wantError(l.renew(r.t.Context(), nil), c.want)
		r.wantBetween("the duration", r.elapsed(), hedgeDelay, hedgeDelay+100*time.Millisecond)
	})
}

// An attempt that finds the lock busy does not wait for a silent one either, so that the release can switch to the claim.
func TestHedge_BusyLockEndsAllAttempts(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		err := l.hedge(r.t.Context(), func() time.Duration { return time.Second }, func(ctx context.Context, _ *transport.Conn) error {
			if r.elapsed() > 0 {
				return view.ErrNotWritten
			}
			<-ctx.Done()
			return ctx.Err()
		})
		r.wantError(err, view.ErrNotWritten)
		r.wantBetween("the duration", r.elapsed(), hedgeDelay, hedgeDelay)
	})
}

// A conflict is retried after a short delay, with the lock's current version.
func TestHedge_Conflict(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.cluster.Apply("a", v1alpha1.DistLockSpec{Remember: 6})
		r.must(l.renew(r.t.Context(), nil))
		if writes, reads := r.writes(), r.times(http.MethodGet); len(writes) != 2 || len(reads) != 1 {
			r.t.Errorf("wrote at %v, and read at %v", writes, reads)
		}
		r.wantBetween("the duration", r.elapsed(), 50*time.Millisecond, 75*time.Millisecond)
	})
}

// A delay between two attempts is no silence, so it does not replace the connection. Neither does any number of writes.
func TestHedge_KeepsHealthyConnection(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		before := r.connection()
		conflict := apierrors.NewConflict(schema.GroupResource{}, "a", errors.New("modified"))
		conflict.ErrStatus.Details.RetryAfterSeconds = 4
		r.use(writesInTurn(respond(conflict)))
		for range 101 {
			r.must(l.renew(r.t.Context(), nil))
		}
		if r.connection() != before {
			r.t.Error("the client uses another connection")
		}
	})
}

// No attempt is still running when a write returns, so that a release cannot overtake a renewal.
func TestHedge_WaitsForAbortedAttempt(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			defer r.runFor(time.Second)
			return silent(server, req)
		}))
		r.must(l.renew(r.t.Context(), nil))
		r.wantBetween("the duration", r.elapsed(), hedgeDelay+time.Second, hedgeDelay+time.Second)
	})
}

// A read that has failed, or has returned an invalid version, shows no loss.
func TestUpdate_ReadFails(t *testing.T) {
	withoutVersion := func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
		return jsonResponse(req, http.StatusOK, v1alpha1.DistLock{TypeMeta: metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock"}})
	}
	eachCase(t, map[string]network{"unavailable": unavailable, "no resourceVersion": withoutVersion}, func(r *rig, n network) {
		r.grant("other", v1alpha1.Shared)
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.use(only(http.MethodGet, n))
		if err := l.renew(r.t.Context(), nil); err == nil || lockerr.IsLoss(err) {
			r.t.Errorf("got the error %v", err)
		}
		r.wantWrites()
	})
}

// A read that finds the lock deleted ends the hold.
func TestUpdate_ReadFindsNoLock(t *testing.T) {
	withRig(t, func(r *rig) {
		r.grant("other", v1alpha1.Shared)
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.use(notFound)
		r.wantError(l.renew(r.t.Context(), nil), lockerr.ErrLost)
	})
}

// The attempts end after one lease.
func TestHedge_GivesUp(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(silent)
		r.wantError(l.renew(r.t.Context(), nil), lockerr.ErrNoResponse)
		r.wantBetween("the duration", r.elapsed(), leaseTime, leaseTime)
	})
}

// A lock with several holders has probably changed, so it is read before each write.
func TestUpdate_ReadsSharedLock(t *testing.T) {
	withRig(t, func(r *rig) {
		r.grant("other", v1alpha1.Shared)
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.cluster.Apply("a", v1alpha1.DistLockSpec{Remember: 6})
		r.must(l.renew(r.t.Context(), nil))
		r.wantWrites(0)
	})
}

// A read that finds the hold gone also informs the client's other requests.
func TestUpdate_ObservesRead(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.changeHolds(remove)
		r.wantError(l.renew(r.t.Context(), nil), lockerr.ErrLost)
		r.wantError(l.LossIn(l.View.Latest()), lockerr.ErrLost)
	})
}

// Only a throttled write of a token is retried, within a third of the lease.
func TestRaiseToken_Retries(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(unavailable, throttled(2)))
		r.wantError(l.RaiseToken(r.t.Context(), 1000), lockerr.ErrUnavailable)
		r.must(l.RaiseToken(r.t.Context(), 1000))
		r.wantWrites(0, 0, 2*time.Second)
		if token := r.cluster.Status("a").FencingToken; token != 1000 {
			r.t.Errorf("the token is %d", token)
		}
	})
}

// A write that has timed out at the API server may have been stored. A repetition would conflict, and the caller would conclude
// that it has created no hold.
func TestWrite_StoredDespiteServerTimeout(t *testing.T) {
	withRig(t, func(r *rig) {
		lock, err := r.backend.Requests.GetLock(r.t.Context(), "a", time.Minute)
		r.must(err)
		status := lock.Status
		status.FencingToken++
		r.use(writesInTurn(stored(respond(apierrors.NewTimeoutError("slow", 1)))))
		_, err = r.backend.Requests.UpdateStatus(r.t.Context(), lock, status, time.Minute)
		if transport.Refused(err) {
			t.Errorf("the stored write counts as refused: %v", err)
		}
	})
}

// A client does not flood an overloaded API server that names no delay, which would keep other tenants from renewing.
func TestRead_ThrottledWithoutDelay(t *testing.T) {
	withRig(t, func(r *rig) {
		const flood = 100
		r.use(func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			if len(r.times(http.MethodGet)) >= flood {
				return nil, errors.New("the API server has collapsed")
			}
			return throttled(0)(server, req)
		})
		if _, err := r.backend.Requests.GetLock(r.t.Context(), "a", time.Minute); !apierrors.IsTooManyRequests(err) {
			t.Errorf("got %v, want the API server's response", err)
		}
	})
}
