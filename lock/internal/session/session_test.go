package session

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/identity"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/memory"
)

// rig is a client with an open session, on virtual time.
type rig struct {
	t       *testing.T
	cluster *memory.Cluster
	backend *backend.Backend
	manager *Manager
	session *session
	// afterList, unless it is nil, runs before the response to a list arrives.
	afterList atomic.Pointer[func()]
	down      atomic.Bool
}

func withSession(t *testing.T, test func(*rig)) {
	t.Helper()
	virtualtime.Run(t, func(t *testing.T) {
		r := &rig{t: t, cluster: memory.New()}
		r.open(&rest.Config{Host: "http://session.invalid", Transport: r})
		defer r.close()
		test(r)
	})
}

// open creates the locks and the client, and waits for its session.
func (r *rig) open(config *rest.Config) {
	r.t.Helper()
	r.cluster.Apply("a", v1alpha1.DistLockSpec{})
	r.cluster.Apply("sessions", v1alpha1.DistLockSpec{PerKey: true})
	var err error
	r.backend, err = backend.New(backend.Config{
		REST: config, Namespace: memory.Namespace, Identity: identity.Detect(),
		Now: clock.Now, Log: slog.New(slog.DiscardHandler), OnRenewalFailure: func(*hold.Hold, error) {},
	})
	fixture.Must(r.t, err)
	r.manager = NewManager(r.backend, "sessions")
	r.manager.session()
	<-time.After(3 * time.Second)
	r.session = r.manager.session()
}

func (r *rig) close() { _ = r.backend.Close(r.t.Context()) }

func (r *rig) RoundTrip(req *http.Request) (*http.Response, error) {
	if r.down.Load() {
		return nil, io.ErrUnexpectedEOF
	}
	isList := path.Base(req.URL.Path) == "distlocks" && !req.URL.Query().Has("watch")
	if f := r.afterList.Load(); isList && f != nil {
		defer (*f)()
	}
	return r.cluster.RoundTrip(req)
}

// join acquires the lock a, and makes that hold end with the session.
func (r *rig) join() *lease.Lease {
	r.t.Helper()
	l, err := acquire.One(r.t.Context(), r.backend, "a", acquire.Options{}, &acquire.Progress{})
	fixture.Must(r.t, err)
	r.session.Add(l)
	return l
}

func (r *rig) endHeartbeat() {
	_ = r.session.heartbeat.Hold.End(lockerr.ErrLost)
	synctest.Wait()
}

// A hold that joins just as the session ends stops too, because the controller will free its lock.
func TestSession_JoinedAfterEnd(t *testing.T) {
	withSession(t, func(r *rig) {
		r.endHeartbeat()
		if r.join().Hold.Active() {
			r.t.Error("the holder keeps working")
		}
	})
}

// A hold that has left the session survives its end.
func TestSession_LeftBeforeEnd(t *testing.T) {
	withSession(t, func(r *rig) {
		l := r.join()
		r.session.Remove(l)
		r.endHeartbeat()
		fixture.Must(r.t, l.Hold.Err())
	})
}

// A hold survives reports of its lock that predate its grant.
func TestSession_OutdatedReport(t *testing.T) {
	t.Run("list", func(t *testing.T) {
		withSession(t, func(r *rig) {
			var l *lease.Lease
			r.afterList.Store(new(func() { l = r.join() }))
			_, err := r.session.list(r.t.Context())
			fixture.Must(r.t, err)
			fixture.Must(r.t, l.Hold.Err())
		})
	})
	t.Run("watch event", func(t *testing.T) {
		withSession(t, func(r *rig) {
			fixture.Must(r.t, r.join().Hold.Release(r.t.Context()))
			released := r.backend.View("a").Latest()
			l := r.join()
			r.session.observe(released, false)
			fixture.Must(r.t, l.Hold.Err())
		})
	})
}

// A healthy hold does not join a session that would end it before its own lease does.
func TestManager_SessionTooShort(t *testing.T) {
	withSession(t, func(r *rig) {
		if r.manager.For(time.Hour) != nil || r.manager.For(3*time.Second) != nil {
			r.t.Error("a hold with another lease may join")
		}
		r.down.Store(true)
		<-time.After(7 * time.Second)
		if r.manager.For(r.session.heartbeat.Duration) != nil {
			r.t.Errorf("a hold may join a session that ends in %s", r.session.Remaining())
		}
		r.down.Store(false)
	})
}

// The heartbeat's lock can be deleted before the session starts. That must not crash the process.
func TestSession_HeartbeatDeletedBeforeStart(t *testing.T) {
	withSession(t, func(r *rig) {
		heartbeat := r.session.heartbeat
		heartbeat.View.ObserveMissing(heartbeat.View.Version())
		if _, err := start(r.t.Context(), r.backend, heartbeat); !errors.Is(err, lockerr.ErrLost) {
			r.t.Errorf("got %v, want %v", err, lockerr.ErrLost)
		}
	})
}
