package locktest_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

func inPod(t *testing.T, name string) {
	t.Setenv("POD_NAMESPACE", "default")
	t.Setenv("POD_NAME", name)
	t.Setenv("POD_UID", "5d0c3f1e-0000-4000-8000-000000000001")
}

// Errors, logs and Holders show the pod and the original key, however the hold was acquired.
func TestHolderName_EachKindOfHold(t *testing.T) {
	inPod(t, "worker-0")
	key := lock.Key("a", "pi_3MtwBw")
	for kind, names := range map[string][]string{"direct": {"b"}, "claim": {key}, "multi-lock": {key, "b"}, "session": {"b"}, "session and claim": {key}} {
		t.Run(kind, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				s := locktest.New(t, "a", "b", "sessions")
				var opts []lock.ClientOption
				if strings.HasPrefix(kind, "session") {
					opts = append(opts, lock.Sessions("sessions"))
				}
				h, err := s.Client(opts...).AcquireAll(t.Context(), names)
				fixture.Must(t, err)
				advance(20 * time.Second)
				var logged bytes.Buffer
				c := s.Client(lock.Logger(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))))
				holders, err := c.Holders(t.Context(), names[0])
				if err != nil || len(holders) != 1 || !strings.HasSuffix(holders[0].Name, "worker-0") || holders[0].Token != h.Token() || holders[0].Owner != h.Owner() {
					t.Fatalf("got %+v, %v", holders, err)
				}
				err = c.Do(t.Context(), names[0], nothing, lock.Wait(time.Second))
				s.Revoke(names[0])
				text := err.Error() + logged.String() + causeOf(h).Error()
				if !strings.Contains(err.Error(), "held by "+holders[0].Name) || !strings.Contains(text, "holder="+holders[0].Name) ||
					strings.Contains(text, "b32--") || strings.Contains(text, "claim/") || strings.Contains(err.Error(), `"pi_3MtwBw"`) != (names[0] == key) {
					t.Errorf("got %s", text)
				}
			})
		})
	}
}

// Holders distinguishes a free lock, including an unused key, from a missing lock and from an outage.
func TestHolders_NoHolder(t *testing.T) {
	simulate(t, "errors", func(t *testing.T, s *locktest.Server) {
		s.Apply("plain", v1alpha1.DistLockSpec{})
		c := s.Client()
		for name, want := range map[string]error{"a": nil, "a.unused": nil, "missing": lock.ErrNoLock, "missing.key": lock.ErrNoLock, "plain.key": lock.ErrNoLock, "a,b": lock.ErrInvalid} {
			if holders, err := c.Holders(t.Context(), name); !errors.Is(err, want) || len(holders) > 0 {
				t.Errorf("%s: got %v, %v", name, holders, err)
			}
		}
		s.Outage()
		_, err := c.Holders(t.Context(), "a")
		wantIs(t, err, lock.ErrUnavailable)
	})
}

// Observe yields each change of leader once, catches up after an outage, and ends when the client is closed.
func TestObserve_LeaderChanges(t *testing.T) {
	for _, name := range []string{"a", "a.key"} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c, seen := s.Client(), make(chan []lock.Holder, 100)
			ended := background(func() error {
				for holders, err := range c.Observe(t.Context(), name) {
					if err != nil {
						return err
					}
					seen <- holders
				}
				return nil
			})
			want := func(leader *lock.Hold) {
				t.Helper()
				synctest.Wait()
				if len(seen) != 1 {
					t.Fatalf("%d changes, want 1", len(seen))
				}
				if got := <-seen; leader == nil && len(got) > 0 || leader != nil && (len(got) != 1 || got[0].Token != leader.Token()) {
					t.Fatalf("got %+v", got)
				}
			}
			want(nil)
			first := s.Hold(name)
			want(first)
			advance(time.Minute) // renewals are not changes
			restore := s.Partition(c)
			fixture.Must(t, first.Release(t.Context()))
			second := s.Hold(name)
			advance(time.Minute)
			restore()
			advance(5 * time.Second)
			want(second)
			fixture.Must(t, c.Close(t.Context()))
			wantIs(t, <-ended, lock.ErrClosed)
		})
	}
}

// Observe stops when its caller does, and yields one error for a missing lock or an ended context.
func TestObserve_Ends(t *testing.T) {
	simulate(t, "ends", func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		for _, err := range c.Observe(t.Context(), "a") {
			fixture.Must(t, err)
			break
		}
		for name, want := range map[string]error{"missing": lock.ErrNoLock, "a": context.DeadlineExceeded} {
			var errs []error
			for _, err := range c.Observe(within(t, time.Minute), name) {
				if err != nil {
					errs = append(errs, err)
				}
			}
			if len(errs) != 1 || !errors.Is(errs[0], want) {
				t.Errorf("%s: got %v", name, errs)
			}
		}
	})
}

// A process has one name, whether or not it had to wait.
func TestHolderName_SameAfterWaiting(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t, "a")
		first, c := s.Hold("a"), s.Client()
		direct, err := c.Holders(t.Context(), "a")
		fixture.Must(t, err)
		time.AfterFunc(time.Minute, func() { _ = first.Release(t.Context()) })
		var heldBy string
		_, err = c.Acquire(t.Context(), "a", lock.OnWait(func(w lock.Waiting) { heldBy = w.HeldBy }))
		fixture.Must(t, err)
		waited, err := c.Holders(t.Context(), "a")
		fixture.Must(t, err)
		if waited[0].Name != direct[0].Name || heldBy != direct[0].Name {
			t.Errorf("got the names %q, %q and %q", direct[0].Name, waited[0].Name, heldBy)
		}
	})
}

// Holders has the slot, reason and link, and a repeated name counts once. Config works in any namespace.
func TestHolders_Details(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t)
		s.Apply("phones", v1alpha1.DistLockSpec{Slots: []string{"pixel"}})
		c, err := lock.NewClient(s.Config(), lock.Namespace("shop"))
		fixture.Must(t, err)
		defer func() { fixture.Must(t, c.Close(t.Context())) }()
		want := v1alpha1.Attribution{Reason: strings.Repeat("x", v1alpha1.MaxReason), Link: "https://example.com/42"}
		_, err = c.AcquireAll(t.Context(), []string{"phones", "phones"}, lock.Reason(want.Reason+" and more"), lock.Link(want.Link))
		fixture.Must(t, err)
		holders, err := c.Holders(t.Context(), "phones")
		if err != nil || len(holders) != 1 || holders[0].Slot != "pixel" || holders[0].Attribution != want {
			t.Errorf("got %+v, %v", holders, err)
		}
	})
}

// An observer without the permission to read the lock learns that, instead of waiting for changes forever.
func TestObserve_Forbidden(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.fail(deniedByRBAC)
		ctx := within(t, time.Minute)
		var failure error
		for _, err := range c.Observe(ctx, "a") {
			failure = err
		}
		if failure == nil || ctx.Err() != nil {
			t.Errorf("got %v, want the denial", failure)
		}
	})
}
