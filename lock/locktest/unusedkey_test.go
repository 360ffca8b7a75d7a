package locktest_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// savedToken is the token of an earlier key a.1, which its parent has saved.
const savedToken = 1_000_000

// createLateKey leaves the key a.1 as a late creation does: it is unused, and lacks the token that its parent has.
func createLateKey(t *testing.T, s *locktest.Server) {
	t.Helper()
	blocker := s.Hold("b")
	_, err := s.Client().AcquireAll(t.Context(), []string{"a.1", "b"}, lock.Wait(time.Second))
	wantIs(t, err, context.DeadlineExceeded)
	fixture.Must(t, blocker.Release(t.Context()))
	restart := s.StopController() // or the key would follow minFencingToken
	s.Apply("a", v1alpha1.DistLockSpec{MinFencingToken: savedToken})
	fixture.Must(t, s.Hold("a").Release(t.Context()))
	s.Apply("a", v1alpha1.DistLockSpec{PerKey: true})
	restart()
	if key, parent := s.Status("a.1").FencingToken, s.Status("a").FencingToken; key != 0 || parent != savedToken {
		t.Fatalf("the key has the token %d and its parent %d", key, parent)
	}
}

func wantInherited(t *testing.T, h anyHold, err error) {
	t.Helper()
	fixture.Must(t, err)
	if h.Token() <= savedToken {
		t.Errorf("the token %d does not exceed %d, which an earlier key has issued", h.Token(), savedToken)
	}
	fixture.Must(t, h.Release(t.Context()))
}

func readsParent(req *http.Request) bool {
	return req.Method == http.MethodGet && strings.HasSuffix(req.URL.Path, "/distlocks/a")
}

// clientWithoutParent returns a client that gets another response whenever it reads the lock a.
func clientWithoutParent(t *testing.T, s *locktest.Server, response network) *lock.Client {
	return faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if readsParent(req) {
			return response(req)
		}
		return next.RoundTrip(req)
	})
}

// A client that grants an unused key to itself first raises it to its parent's token, and needs no controller for that.
func TestUnusedKey_ClientInheritsToken(t *testing.T) {
	for name, opts := range map[string][]lock.Option{"exclusive": nil, "shared": {lock.Shared()}, "local turns": {lock.LocalTurns(time.Second)}} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			createLateKey(t, s)
			s.StopController()
			h, err := s.Client().Acquire(within(t, time.Second), "a.1", opts...)
			wantInherited(t, h, err)
		})
	}
}

// The client has cached the unused key, so it would grant it without any read.
func TestUnusedKey_CachedVersion(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		c, blocker := s.Client(), s.Hold("b")
		s.StopController()
		_, err := c.AcquireAll(t.Context(), []string{"a.1", "b"}, lock.Wait(time.Second))
		wantIs(t, err, context.DeadlineExceeded)
		fixture.Must(t, blocker.Release(t.Context()))
		h, err := c.TryAcquire(t.Context(), "a.1")
		wantInherited(t, h, err)
	})
}

// Requests that share a write each get a token above the parent's.
func TestUnusedKey_ConcurrentRequests(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		c, w := wiredClient(t, s)
		w.delay(20 * time.Millisecond)
		var results []<-chan error
		for range 10 {
			results = append(results, background(func() error {
				return c.Do(t.Context(), "a.1", func(_ context.Context, h *lock.Hold) error {
					if h.Token() <= savedToken {
						t.Errorf("got the token %d", h.Token())
					}
					return nil
				}, lock.Shared())
			}))
		}
		for _, result := range results {
			fixture.Must(t, <-result)
		}
	})
}

func TestUnusedKey_Session(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		h, err := s.Client(lock.Sessions("sessions")).Acquire(t.Context(), "a.1")
		wantInherited(t, h, err)
	})
}

func TestUnusedKey_MultiLock(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		h, err := s.Client().AcquireAll(t.Context(), []string{"b", "a.1"})
		wantInherited(t, h, err)
	})
}

// The earlier holder's majority and the next one have only the cluster with the late key in common.
func TestUnusedKey_Quorum(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		low, lost := locktest.New(t, "a"), locktest.New(t, "a")
		quorum, err := lock.NewQuorum(low.Client(), s.Client(), lost.Client())
		fixture.Must(t, err)
		defer lost.Outage()()
		h, err := quorum.Acquire(t.Context(), "a.1")
		wantInherited(t, h, err)
	})
}

// A client that cannot check the parent leaves the first grant to the controller, and says so if there is none. A 404
// that names no lock does not show that the parent is gone. Once the key has a token, the client needs neither.
func TestUnusedKey_UnreadableParent(t *testing.T) {
	unknownPath := func(req *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody, Request: req}, nil
	}
	for cause, response := range map[string]network{
		"forbidden":    respond(http.StatusForbidden, 0),
		"server error": respond(http.StatusInternalServerError, 0),
		"unknown path": unknownPath,
	} {
		for method, acquire := range map[string]func(*lock.Client, context.Context, string, ...lock.Option) (*lock.Hold, error){
			"Acquire": (*lock.Client).Acquire, "TryAcquire": (*lock.Client).TryAcquire,
		} {
			simulate(t, cause+"/"+method, func(t *testing.T, s *locktest.Server) {
				createLateKey(t, s)
				c := clientWithoutParent(t, s, response)
				restart := s.StopController()
				_, err := acquire(c, within(t, time.Minute), "a.1")
				wantIs(t, err, lock.ErrUnavailable)
				if err != nil && !strings.Contains(err.Error(), "only the controller can grant the unused DistLock a.1") {
					t.Errorf("the error does not give the cause: %v", err)
				}

				restart()
				h, err := acquire(c, within(t, time.Second), "a.1")
				wantInherited(t, h, err)

				s.StopController()
				h, err = acquire(c, within(t, time.Second), "a.1")
				wantInherited(t, h, err)
			})
		}
	}
}

// An unused key whose parent is gone is granted without the controller.
func TestUnusedKey_ParentIsGone(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		s.StopController()
		c := clientWithoutParent(t, s, respond(http.StatusNotFound, 0))
		h, err := c.TryAcquire(t.Context(), "a.1")
		fixture.Must(t, err)
		fixture.Must(t, h.Release(t.Context()))
	})
}

// A withdrawal repeats a write whose outcome is unknown. That must not give the key a low token, even if the parent has become
// unreadable meanwhile.
func TestUnusedKey_WithdrawalInheritsToken(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		ctx := within(t, 5*time.Second)
		var parentReads atomic.Int32
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			losesWrite := req.Method == http.MethodPut && ctx.Err() == nil
			losesRead := readsParent(req) && parentReads.Add(1) > 1
			if losesWrite || losesRead {
				return respond(http.StatusGatewayTimeout, 0)(req)
			}
			return next.RoundTrip(req)
		})
		_, err := c.Acquire(ctx, "a.1")
		wantIs(t, err, context.DeadlineExceeded)
		advance(time.Minute)
		h, err := s.Client().Acquire(t.Context(), "a.1")
		wantInherited(t, h, err)
	})
}

// The controller grants a new key, and later grants find a token in it. So many keys cost the client one read of their parent.
func TestUnusedKey_OrdinaryKeysReadParentOnce(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		var parentReads atomic.Int32
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if readsParent(req) {
				parentReads.Add(1)
			}
			return next.RoundTrip(req)
		})
		for _, key := range []string{"a.1", "a.2", "a.3", "a.1", "a.2"} {
			fixture.Must(t, c.Do(t.Context(), key, nothing))
		}
		if got := parentReads.Load(); got != 1 {
			t.Errorf("the client has read the parent %d times", got)
		}
	})
}

// If a policy keeps a client from raising an unused key to the token of its parent, the controller grants the key.
func TestUnusedKey_PolicyDeniesRaise(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		createLateKey(t, s)
		c, w := wiredClient(t, s)
		w.failMethod(http.MethodPut, deniedByPolicy)
		h := startWaiter(t.Context(), c, "a.1").granted(t)
		w.fail(nil)
		wantInherited(t, h, nil)
	})
}
