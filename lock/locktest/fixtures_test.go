package locktest_test

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// The tests in this directory run the real client on virtual time, and need no control plane.

func simulate(t *testing.T, name string, test func(*testing.T, *locktest.Server)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		onVirtualTime(t, test)
	})
}

// onVirtualTime is like simulate, but returns only after the test has run.
func onVirtualTime(t *testing.T, test func(*testing.T, *locktest.Server)) {
	t.Helper()
	virtualtime.Run(t, func(t *testing.T) {
		var s *locktest.Server
		t.Cleanup(func() { awaitDelayedRequests(s) }) // after the server and its clients have been closed
		s = locktest.New(t, "a", "b", "sessions")
		test(t, s)
	})
}

// awaitDelayedRequests lets a server with latency finish the requests that their callers have left. Time stops when a
// test ends, so they would count as a deadlock. Without latency, every remaining goroutine is a leak.
func awaitDelayedRequests(s *locktest.Server) {
	if s.HasLatency() {
		advance(time.Minute)
	}
}

// advance lets virtual time pass.
func advance(d time.Duration) { <-time.After(d) }

func nothing(context.Context, *lock.Hold) error { return nil }

func wantIs(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("got %v, want %v", err, target)
		}
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// canceledAfter returns a context that has no deadline, and is canceled after d.
func canceledAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(d, cancel)
	return ctx
}

func background(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

// wantNoGoroutines fails if the caller's bubble has other goroutines.
func wantNoGoroutines(t *testing.T, of string) {
	t.Helper()
	synctest.Wait()
	var dump strings.Builder
	fixture.Must(t, pprof.Lookup("goroutine").WriteTo(&dump, 2))
	stacks := strings.Split(dump.String(), "\n\n") // the caller's is first
	bubble := regexp.MustCompile(`synctest bubble \d+\b`).FindString(stacks[0])
	if bubble == "" {
		t.Fatalf("no bubble in %s", stacks[0])
	}
	for _, stack := range stacks[1:] {
		if header, _, _ := strings.Cut(stack, "\n"); strings.Contains(header, bubble+"]") && !strings.Contains(stack, "testing/synctest.") {
			t.Fatalf("%s have leaked %s", of, stack)
		}
	}
}

type network func(*http.Request) (*http.Response, error)

func (f network) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// faultyClient returns a client whose requests pass through intercept.
func faultyClient(t *testing.T, s *locktest.Server, intercept func(http.RoundTripper, *http.Request) (*http.Response, error), opts ...lock.ClientOption) *lock.Client {
	config := s.Config()
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return network(func(req *http.Request) (*http.Response, error) { return intercept(next, req) })
	})
	c, err := lock.NewClient(config, append(opts, lock.Namespace("default"))...)
	fixture.Must(t, err)
	t.Cleanup(func() { _ = c.Close(t.Context()) })
	return c
}

// anyHold is a Hold or a QuorumHold.
type anyHold interface {
	Token() int64
	Context() context.Context
	ValidUntil() time.Time
	Check(ctx context.Context) error
	Release(ctx context.Context) error
}

// holder acquires the lock a in one of the kinds.
type holder struct {
	kind    string
	clients []*lock.Client
	quorum  *lock.Quorum
}

var kinds = []string{"mutex", "session", "turn", "multi", "quorum"}

func newHolder(t *testing.T, kind string, s *locktest.Server, connect func(*locktest.Server, ...lock.ClientOption) *lock.Client) holder {
	var opts []lock.ClientOption
	if kind == "session" {
		opts = append(opts, lock.Sessions("sessions"))
	}
	h := holder{kind: kind, clients: []*lock.Client{connect(s, opts...)}}
	if kind == "quorum" {
		h.clients = append(h.clients, connect(locktest.New(t, "a")), connect(locktest.New(t, "a")))
		var err error
		h.quorum, err = lock.NewQuorum(h.clients...)
		fixture.Must(t, err)
	}
	return h
}

func (h holder) acquire(ctx context.Context, opts ...lock.Option) (anyHold, error) {
	switch h.kind {
	case "quorum":
		return h.quorum.Acquire(ctx, "a", opts...)
	case "multi":
		return h.clients[0].AcquireAll(ctx, []string{"a", "b"}, opts...)
	case "turn":
		opts = append(opts, lock.LocalTurns(time.Second))
	}
	return h.clients[0].Acquire(ctx, "a", opts...)
}

func (h holder) do(ctx context.Context, f func(context.Context) error) error {
	callback := func(ctx context.Context, _ *lock.Hold) error { return f(ctx) }
	switch h.kind {
	case "quorum":
		return h.quorum.Do(ctx, "a", func(ctx context.Context, _ *lock.QuorumHold) error { return f(ctx) })
	case "multi": // acquired by the callback of another lock
		return h.clients[0].Do(ctx, "b.outer", func(ctx context.Context, _ *lock.Hold) error {
			_, err := h.acquire(ctx)
			return errors.Join(err, f(ctx))
		})
	case "turn":
		return h.clients[0].Do(ctx, "a", callback, lock.LocalTurns(time.Second))
	}
	return h.clients[0].Do(ctx, "a", callback)
}

func eachKind(t *testing.T, test func(*testing.T, *locktest.Server, holder)) {
	for _, kind := range kinds {
		simulate(t, kind, func(t *testing.T, s *locktest.Server) { test(t, s, newHolder(t, kind, s, (*locktest.Server).Client)) })
	}
}

func wantRecorded(t *testing.T, s *locktest.Server, want bool) {
	t.Helper()
	if got := slices.Contains(s.Status("a").Done, "work"); got != want || s.Held("a") {
		t.Errorf("recorded: %v, want %v; held: %v", got, want, s.Held("a"))
	}
}

// hangUntilAborted is a network that neither serves a request nor responds to it.
func hangUntilAborted(req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, context.Cause(req.Context())
}
