package lease

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/memory"
)

// The tests in this package run one lease of the lock a on virtual time.
const (
	leaseTime    = v1alpha1.DefaultLeaseSeconds * time.Second
	renewalEvery = leaseTime / 3
	// workTime is how long a holder may work after its last renewal was sent.
	workTime = leaseTime - leaseTime/10
	// moment lets everything happen that is due now.
	moment = time.Millisecond
)

// network answers a request. server is the API server.
type network func(server http.RoundTripper, req *http.Request) (*http.Response, error)

func healthy(server http.RoundTripper, req *http.Request) (*http.Response, error) {
	return server.RoundTrip(req)
}

// silent never delivers a request.
func silent(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, req.Context().Err()
}

// respond answers with an error, and stores nothing.
func respond(failure *apierrors.StatusError) network {
	return func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
		status := failure.ErrStatus
		status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
		return jsonResponse(req, int(status.Code), status)
	}
}

func jsonResponse(req *http.Request, code int, object any) (*http.Response, error) {
	body, err := json.Marshal(object)
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(bytes.NewReader(body)), Request: req}, err
}

var (
	unavailable = respond(apierrors.NewServiceUnavailable("restarting"))
	forbidden   = respond(apierrors.NewForbidden(schema.GroupResource{}, "a", errors.New("denied")))
	invalid     = respond(apierrors.NewBadRequest("invalid"))
	notFound    = respond(apierrors.NewNotFound(schema.GroupResource{}, "a"))
	conflicting = only(http.MethodPut, respond(apierrors.NewConflict(schema.GroupResource{}, "a", errors.New("modified"))))
)

func throttled(seconds int) network { return respond(apierrors.NewTooManyRequests("busy", seconds)) }

// only applies a network to the requests with one method.
func only(method string, n network) network {
	return func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
		if req.Method != method {
			return healthy(server, req)
		}
		return n(server, req)
	}
}

// stored lets the API server serve a request, and then answers with n.
func stored(n network) network {
	return func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
		response, err := server.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		_ = response.Body.Close()
		return n(server, req)
	}
}

// slow delays each response.
func slow(delay time.Duration) network {
	return func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
		response, err := server.RoundTrip(req)
		select {
		case <-time.After(delay):
			return response, err
		case <-req.Context().Done():
			return nil, req.Context().Err()
		}
	}
}

// writesInTurn applies one network to each write of the lock, and is healthy afterwards.
func writesInTurn(each ...network) network {
	var mu sync.Mutex
	return only(http.MethodPut, func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
		next := healthy
		mu.Lock()
		if len(each) > 0 {
			next, each = each[0], each[1:]
		}
		mu.Unlock()
		return next(server, req)
	})
}

// rig is a client, its network and its cluster.
type rig struct {
	t       *testing.T
	cluster *memory.Cluster
	backend *backend.Backend
	began   time.Time

	mu        sync.Mutex
	network   network
	sent      map[string][]time.Duration // since began, by method
	reported  []error                    // to OnRenewalFailure
	suspended time.Duration              // by which the wall clock is ahead
}

// withRig runs a test in which the lock a exists and is free.
func withRig(t *testing.T, test func(*rig)) {
	t.Helper()
	virtualtime.Run(t, func(t *testing.T) {
		r := &rig{t: t, cluster: memory.New(), began: time.Now(), network: healthy, sent: map[string][]time.Duration{}}
		r.cluster.Apply("a", v1alpha1.DistLockSpec{Remember: 5})
		var err error
		r.backend, err = backend.New(backend.Config{
			REST: &rest.Config{Host: "http://lease.invalid", Transport: r}, Namespace: memory.Namespace,
			Now: r.now, Log: slog.New(slog.DiscardHandler), OnRenewalFailure: r.report,
		})
		r.must(err)
		defer func() {
			r.use(healthy)
			_ = r.backend.Close(t.Context())
		}()
		test(r)
	})
}

func eachCase[C any](t *testing.T, cases map[string]C, test func(*rig, C)) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { withRig(t, func(r *rig) { test(r, c) }) })
	}
}

func (r *rig) RoundTrip(req *http.Request) (*http.Response, error) {
	r.mu.Lock()
	r.sent[req.Method] = append(r.sent[req.Method], time.Since(r.began))
	n := r.network
	r.mu.Unlock()
	return n(r.cluster, req)
}

func (r *rig) now() clock.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return clock.Instant{Mono: time.Hour + time.Since(r.began), Wall: time.Now().Add(r.suspended)}
}

// suspend advances only the wall clock.
func (r *rig) suspend(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspended += d
}

func (r *rig) report(_ *hold.Hold, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reported = append(r.reported, err)
}

func (r *rig) reports() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.reported)
}

// use replaces the network, and forgets the requests so far.
func (r *rig) use(n network) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.network = n
	clear(r.sent)
}

// times returns when the requests with a method were sent.
func (r *rig) times(method string) []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sent[method])
}

func (r *rig) writes() []time.Duration { return r.times(http.MethodPut) }

// runUntil lets time pass until just after the test has run for the given time.
func (r *rig) runUntil(at time.Duration) { <-time.After(time.Until(r.began.Add(at + moment))) }

func (r *rig) runFor(d time.Duration) { <-time.After(d) }

func (r *rig) elapsed() time.Duration { return time.Since(r.began) }

func (r *rig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	r.t.Cleanup(cancel)
	return ctx
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// wantError fails unless err matches want, which can be nil.
func (r *rig) wantError(err, want error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Errorf("got the error %v, want %v", err, want)
	}
}

func (r *rig) wantBetween(what string, got, least, most time.Duration) {
	r.t.Helper()
	if got < least || got > most {
		r.t.Errorf("%s: got %s, want %s to %s", what, got, least, most)
	}
}

func (r *rig) wantWrites(want ...time.Duration) {
	r.t.Helper()
	if got := r.writes(); !slices.Equal(got, want) {
		r.t.Errorf("wrote at %v, want %v", got, want)
	}
}

func (r *rig) holders() []v1alpha1.Hold { return r.cluster.Status("a").Holders }

func (r *rig) wantHolders(want int) {
	r.t.Helper()
	if got := len(r.holders()); got != want {
		r.t.Errorf("the lock has %d holders, want %d", got, want)
	}
}

// changeHolds applies a transition to each hold, as another writer.
func (r *rig) changeHolds(change func(protocol.State, v1alpha1.Hold) (protocol.State, error)) {
	r.cluster.EndHolds("a", change)
}

func revoke(s protocol.State, h v1alpha1.Hold) (protocol.State, error) {
	return s.Revoke(h.Owner, time.Now())
}

func remove(s protocol.State, h v1alpha1.Hold) (protocol.State, error) {
	return s.Release(h.Owner, h.FencingToken, 0, time.Now())
}

// grant stores a hold directly.
func (r *rig) grant(owner string, mode v1alpha1.Mode) Grant {
	r.t.Helper()
	v := r.backend.View("a")
	read, err := v.Read(r.t.Context(), r.now())
	r.must(err)
	s, err := protocol.StateOf(read.Lock)
	r.must(err)
	s, err = s.Grant(v1alpha1.Waiter{Owner: owner, Mode: mode, Permits: 1, LeaseDurationSeconds: new(int32(leaseTime / time.Second))}, time.Now())
	r.must(err)
	_, err = v.Write(r.t.Context(), r.backend.Requests, read.Lock, s.Status, time.Second)
	r.must(err)
	h, _ := s.Hold(owner)
	return Grant{View: v, Stored: h, Start: r.now()}
}

// grantToClaim lets the controller grant the lock to a new claim.
func (r *rig) grantToClaim(mode v1alpha1.Mode) Grant {
	r.t.Helper()
	claim, err := r.backend.Requests.CreateClaim(r.t.Context(), &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "claim"},
		Spec:       v1alpha1.LockClaimSpec{LockName: "a", Mode: &mode, LeaseDurationSeconds: new(int32(leaseTime / time.Second))},
	})
	r.must(err)
	v := r.backend.View("a")
	r.runFor(moment)
	read, err := v.Read(r.t.Context(), r.now())
	r.must(err)
	h, _ := protocol.State{Status: read.Lock.Status}.Hold(protocol.ClaimOwner(claim.UID))
	return Grant{View: v, Stored: h, Start: r.now(), Claim: claim}
}

func (r *rig) hasClaim() bool {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "/namespaces/default/lockclaims/claim", http.NoBody)
	r.must(err)
	response, err := r.cluster.RoundTrip(req)
	r.must(err)
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode == http.StatusOK
}

// start starts a lease, and forgets the requests so far.
func (r *rig) start(g Grant) *Lease {
	r.t.Helper()
	l, err := Start(r.t.Context(), r.backend, g)
	r.must(err)
	r.use(healthy)
	return l
}

// hold starts an Exclusive lease.
func (r *rig) hold() *Lease {
	r.t.Helper()
	return r.start(r.grant("owner", v1alpha1.Exclusive))
}

// awaitEnd returns when a hold has ended by itself, and why. It does not call Hold.Err, which would end the hold.
func (r *rig) awaitEnd(l *Lease) (at time.Duration, cause error) {
	r.t.Helper()
	select {
	case <-l.Hold.Lifetime().Done():
	case <-time.After(2 * protocol.BoundLease):
		r.t.Fatal("the hold does not end")
	}
	return r.elapsed(), context.Cause(l.Hold.Lifetime())
}

// manualSession is a Session and Sessions whose end the test decides.
type manualSession struct {
	mu      sync.Mutex
	members int
	ended   bool
}

// newSession returns a session whose lock is held for as long as any test runs.
func (r *rig) newSession() *manualSession {
	r.t.Helper()
	r.cluster.Apply("session", v1alpha1.DistLockSpec{})
	_, err := r.backend.Requests.CreateClaim(r.t.Context(), &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Name: "heartbeat"}, Spec: v1alpha1.LockClaimSpec{LockName: "session"}})
	r.must(err)
	return &manualSession{}
}

// holdWithSession starts an Exclusive lease that can join a session.
func (r *rig) holdWithSession() (*Lease, *manualSession) {
	r.t.Helper()
	s := r.newSession()
	g := r.grant("owner", v1alpha1.Exclusive)
	g.Sessions = s
	return r.start(g), s
}

func (s *manualSession) For(time.Duration) Session { return s }
func (s *manualSession) Ref() v1alpha1.ObjectRef {
	return v1alpha1.ObjectRef{Kind: "DistLock", Name: "session"}
}
func (s *manualSession) Add(*Lease)    { s.count(1) }
func (s *manualSession) Remove(*Lease) { s.count(-1) }

// count changes the number of members, and returns it.
func (s *manualSession) count(change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members += change
	return s.members
}

func (s *manualSession) Remaining() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return 0
	}
	return 2 * protocol.BoundLease
}

func (s *manualSession) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}
