package lease

import (
	"errors"
	"net/http"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/lock/internal/transport"
)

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
