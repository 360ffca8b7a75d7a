package locktest_test

import (
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A release reports a loss that the holder had not noticed, even if its first attempt was refused.
func TestRelease_ReportsLossAfterRefusal(t *testing.T) {
	for name, refusal := range map[string]network{"throttled": respond(http.StatusTooManyRequests, 1), "not connected": outages["refused"]} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			h := acquireEach(t, c, []string{"a"})[0]
			s.Expire("a")
			w.failInTurn(http.MethodPut, refusal)
			wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		})
	}
}

// Finished work is not reported as failed, because its caller would repeat it.
func TestDo_FinishedWorkSucceeds(t *testing.T) {
	simulate(t, "the connection breaks after the release was stored", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		broken := func(*http.Request) (*http.Response, error) {
			return nil, &net.OpError{Op: "read", Err: io.ErrClosedPipe}
		}
		w.failInTurn(http.MethodPut, nil, servedThen(s, broken))
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
	})
	simulate(t, "its caller cancels at the end", func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, s.Client().Do(canceledAfter(t, time.Second), "a", workFor(2*time.Second)))
	})
	simulate(t, "Complete without run-once work", func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, s.Hold("a").Complete(t.Context()))
	})
}

// Concurrent releases of one hold return by their deadlines during an outage.
func TestRelease_ConcurrentDuringOutage(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		h := acquireEach(t, c, []string{"a"})[0]
		w.fail(outages["silent"])
		first := background(func() error { return h.Release(within(t, 5*time.Second)) })
		synctest.Wait()
		wantUnavailable(t, time.Second, h.Release)
		advance(5 * time.Second)
		w.fail(nil)
		advance(time.Minute)
		if len(first) == 0 {
			t.Error("the first release has not returned")
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
