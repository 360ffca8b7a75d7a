package lock_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

var errOwn = errors.New("what f says")

// Do releases the lock on every path.
func TestDo_AlwaysReleases(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		p := newProgram(t, ns)
		for name, f := range map[string]func(context.CancelFunc) error{
			"f returns":     func(context.CancelFunc) error { return nil },
			"f fails":       func(context.CancelFunc) error { return errOwn },
			"f panics":      func(context.CancelFunc) error { panic("at the disco") },
			"f exits":       func(context.CancelFunc) error { runtime.Goexit(); return nil },
			"the ctx ended": func(cancel context.CancelFunc) error { cancel(); return nil },
		} {
			ctx, cancel := context.WithCancel(t.Context())
			var did error
			var hold *lock.Hold
			ended := make(chan any)
			go func() {
				defer close(ended)
				defer func() {
					if r := recover(); (r != nil) != (name == "f panics") {
						t.Errorf("%s: recovered %v", name, r)
					}
				}()
				did = p.Do(ctx, "ledger", func(guarded context.Context, h *lock.Hold) error {
					hold = h
					if len(read(t, l).Status.Holders) != 1 || guarded.Err() != nil { //nolint:contextcheck // it is the test that reads
						t.Errorf("%s: not held while f runs", name)
					}
					return f(cancel)
				})
			}()
			<-ended
			cancel()
			if len(read(t, l).Status.Holders) != 0 {
				t.Errorf("%s: still held", name)
			}
			if want := map[string]error{"f fails": errOwn}[name]; !errors.Is(did, want) {
				t.Errorf("%s: Do returned %v", name, did)
			}
			if !errors.Is(context.Cause(hold.Context()), lock.ErrNotHeld) {
				t.Errorf("%s: the hold ended because of %v", name, context.Cause(hold.Context()))
			}
			select {
			case <-hold.Lost():
				t.Errorf("%s: lost", name)
			default:
			}
		}
	})
}

// Do cancels the callback's context with the caller's, and reports the cause.
func TestDo_PropagatesCancellation(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	type key struct{}
	ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
	err := p.Do(ctx, "ledger", func(guarded context.Context, h *lock.Hold) error {
		if guarded.Value(key{}) != "value" || h.Context().Value(key{}) != "value" {
			t.Error("the values of the context are lost")
		}
		cancel(errOwn)
		<-guarded.Done()
		if h.Context().Err() != nil {
			t.Error("the hold ended with the caller's context")
		}
		return context.Cause(guarded)
	})
	if !errors.Is(err, errOwn) || errors.Is(err, lock.ErrLost) {
		t.Errorf("got %v", err)
	}
}

// Do reports that the hold was lost.
func TestDo_ReportsLostHold(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	for name, c := range map[string]struct {
		lose func(*lock.Hold)
		want error
	}{
		"removed, and noticed by a check":   {func(h *lock.Hold) { takeAway(t, l); wantIs(t, h.Check(t.Context()), lock.ErrLost) }, lock.ErrLost},
		"revoked, and found out by a check": {func(h *lock.Hold) { revoke(t, l); wantIs(t, h.Check(t.Context()), lock.ErrRevoked) }, lock.ErrRevoked},
	} {
		err := p.Do(t.Context(), "ledger", func(ctx context.Context, h *lock.Hold) error {
			c.lose(h)
			<-ctx.Done()
			<-h.Lost()
			if !errors.Is(context.Cause(ctx), c.want) {
				t.Errorf("%s: the context ended because of %v", name, context.Cause(ctx))
			}
			return errOwn
		})
		if !errors.Is(err, c.want) || !errors.Is(err, errOwn) {
			t.Errorf("%s: got %v", name, err)
		}
		fixture.Await(t, admin, l, "free", free)
	}
	// Nothing checks the hold, so the loss is noticed at the release.
	err := p.Do(t.Context(), "ledger", func(context.Context, *lock.Hold) error {
		takeAway(t, l) //nolint:contextcheck // it is the test that does
		return nil
	})
	if !errors.Is(err, lock.ErrLost) || !errors.Is(err, lock.ErrNotHeld) {
		t.Errorf("removed without being noticed: got %v", err)
	}
	// f released the lock itself.
	err = p.Do(t.Context(), "ledger", func(ctx context.Context, h *lock.Hold) error { return h.Release(ctx) })
	if err != nil {
		t.Errorf("released by f: got %v", err)
	}
}

func wantIs(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

// takeAway ends all holds of a lock, as an administrator could.
func takeAway(t *testing.T, l *v1alpha1.DistLock) {
	t.Helper()
	edit(t, l, func(s *v1alpha1.DistLockStatus) { s.Holders = nil })
}

// revoke revokes all holds.
func revoke(t *testing.T, l *v1alpha1.DistLock) {
	t.Helper()
	edit(t, l, func(s *v1alpha1.DistLockStatus) {
		for i := range s.Holders {
			s.Holders[i].RevokeTime = new(metav1.NowMicro())
		}
	})
}

// Lead campaigns again after it loses the lock.
func TestLead_CampaignsAfterLoss(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	var tokens []int64
	err := p.Lead(t.Context(), "leader", func(ctx context.Context, h *lock.Hold) error {
		tokens = append(tokens, h.Token())
		switch len(tokens) {
		case 1: // lost, and f noticed
			takeAway(t, l) //nolint:contextcheck // it is the test that does
			wantIs(t, h.Check(ctx), lock.ErrLost)
			return context.Cause(ctx)
		case 2: // lost, and f did not notice
			takeAway(t, l) //nolint:contextcheck // it is the test that does
			return nil
		case 3: // revoked
			revoke(t, l) //nolint:contextcheck // it is the test that does
			wantIs(t, h.Check(ctx), lock.ErrRevoked)
			return nil
		}
		return errOwn
	})
	if !errors.Is(err, errOwn) || errors.Is(err, lock.ErrLost) {
		t.Errorf("got %v", err)
	}
	if len(tokens) != 4 || tokens[0] >= tokens[1] || tokens[1] >= tokens[2] || tokens[2] >= tokens[3] {
		t.Errorf("led with the tokens %d", tokens)
	}
	fixture.Await(t, admin, l, "free", free)
}

// f may return such an error about another lock.
func TestLead_ReturnsCallbackError(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	for _, want := range []error{lock.ErrLost, lock.ErrRevoked, lock.ErrHeld} {
		terms := 0
		err := p.Lead(t.Context(), "leader", func(context.Context, *lock.Hold) error {
			terms++
			if terms > 1 {
				return errOwn
			}
			return want
		})
		if callback, ok := errors.AsType[*lock.CallbackError](err); ok {
			err = callback.Err
		}
		if terms != 1 || !errors.Is(err, want) {
			t.Errorf("led %d times when f returned %v, and got %v", terms, want, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Lead(ctx, "leader", func(context.Context, *lock.Hold) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// A partitioned leader leads again when it can.
func TestLead_RecoversFromPartition(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "leader", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p := newProgram(t, ns)
		terms := make(chan *lock.Hold)
		ended := make(chan error, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			ended <- p.Lead(ctx, "leader", func(ctx context.Context, h *lock.Hold) error {
				terms <- h
				<-ctx.Done()
				return context.Cause(ctx)
			})
		}()
		first := <-terms
		p.behave(refuses)
		select {
		case <-first.Lost():
		case <-time.After(waitTimeout):
			t.Fatal("it leads on without the API server")
		}
		p.taken()
		p.awaitRequests(t, "GET distlocks", 4) // it releases, and then campaigns
		p.behave(nil)
		select {
		case second := <-terms:
			if second.Token() <= first.Token() {
				t.Errorf("token %d after %d", second.Token(), first.Token())
			}
		case err := <-ended:
			t.Fatalf("it gave up: %v", err)
		case <-time.After(waitTimeout):
			t.Fatal("it does not lead again")
		}
		cancel()
		wantIs(t, <-ended, context.Canceled)
	})
}

// The resource rejects the late write of a callback that ignores its context.
func TestToken_RejectsCallbackThatIgnoresContext(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p, q := newProgram(t, ns), newProgram(t, ns)
		var resource register
		err := p.Do(t.Context(), "ledger", func(ctx context.Context, h *lock.Hold) error {
			fixture.Must(t, resource.write(h.Token()))
			p.behave(unreachable)
			next, err := q.Acquire(t.Context(), "ledger") //nolint:contextcheck // another program does
			fixture.Must(t, err)
			fixture.Must(t, resource.write(next.Token()))
			p.behave(nil)
			if ctx.Err() == nil {
				t.Error("the context is still active during the next hold")
			}
			return resource.write(h.Token())
		})
		if !errors.Is(err, errStaleToken) || !errors.Is(err, lock.ErrLost) || len(resource.written) != 2 {
			t.Errorf("got %v, written with %d", err, resource.written)
		}
	})
}
