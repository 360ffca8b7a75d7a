package lease

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// watching applies a network to the watches.
func watching(n network) network {
	return func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
		if req.URL.Query().Has("watch") {
			return n(server, req)
		}
		return healthy(server, req)
	}
}

// replaying is a watch that delivers some versions, and ends a moment later.
func replaying(versions ...*v1alpha1.DistLock) network {
	return watching(func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
		body, events := io.Pipe()
		go func() {
			for _, version := range versions {
				typed := version.DeepCopy()
				typed.TypeMeta = metav1.TypeMeta{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock"}
				_ = json.NewEncoder(events).Encode(map[string]any{"type": "MODIFIED", "object": typed}) // the client can leave first
			}
			<-time.After(moment)
			_ = events.Close()
		}()
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: body, Request: req}, nil
	})
}

// A release through the claim succeeds although its watch fails or lags. Otherwise the caller would repeat its work.
func TestRelease_ThroughClaimWithFaultyWatch(t *testing.T) {
	type versions = []*v1alpha1.DistLock
	eachCase(t, map[string]func(before, held *v1alpha1.DistLock) versions{
		"it ends at once":                 func(_, _ *v1alpha1.DistLock) versions { return nil },
		"it ends after the statement":     func(_, held *v1alpha1.DistLock) versions { return versions{held} },
		"it starts from before the grant": func(before, _ *v1alpha1.DistLock) versions { return versions{before, before} },
	}, func(r *rig, delivered func(before, held *v1alpha1.DistLock) versions) {
		before, err := r.backend.View("a").Read(r.t.Context(), r.now())
		r.must(err)
		l := r.holdBusyLock()
		r.use(replaying(delivered(before.Lock, l.View.Latest())...))
		r.must(l.Hold.Release(r.t.Context()))
		r.wantHolders(busyHolders)
		r.runFor(time.Second)
	})
}

// A release on a busy lock reports an earlier loss, even if other holders change the lock meanwhile.
func TestRelease_LostOnBusyLock(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.holdBusyLock()
		r.changeHolds(func(s protocol.State, _ v1alpha1.Hold) (protocol.State, error) {
			return s.Release(l.Hold.Owner, l.Hold.Token, 0, time.Now())
		})
		time.AfterFunc(moment, func() { r.changeHolds(revoke) })
		r.wantError(l.Hold.Release(r.t.Context()), lockerr.ErrNotHeld)
	})
}
