package view

import (
	"strconv"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

// A client uses claims while it meets other writers, except for a growing period after each claim that has failed.
func TestRoute_Table(t *testing.T) {
	type event struct {
		at    time.Duration
		apply func(route, time.Time) route
	}
	busy := func(seconds int) event { return event{time.Duration(seconds) * time.Second, route.afterBusy} }
	failed := func(seconds int) event { return event{time.Duration(seconds) * time.Second, route.afterFailedClaim} }
	for name, c := range map[string]struct {
		events     []event
		at         time.Duration
		wantClaims bool
	}{
		"quiet":                    {},
		"busy":                     {events: []event{busy(0)}, at: 4 * time.Second, wantClaims: true},
		"quiet again":              {events: []event{busy(0)}, at: 5 * time.Second},
		"still busy":               {events: []event{busy(0), busy(4)}, at: 8 * time.Second, wantClaims: true},
		"failed claim":             {events: []event{busy(0), failed(0)}, at: time.Second},
		"retry":                    {events: []event{busy(0), failed(0)}, at: 2 * time.Second, wantClaims: true},
		"failures of one period":   {events: []event{busy(0), failed(0), failed(1)}, at: 2 * time.Second, wantClaims: true},
		"failed retry":             {events: []event{failed(0), failed(3), busy(5)}, at: 6 * time.Second},
		"failure after a recovery": {events: []event{failed(0), failed(3), failed(60), busy(60)}, at: 62 * time.Second, wantClaims: true},
	} {
		var r route
		start := time.Unix(1_800_000_000, 0)
		for _, e := range c.events {
			r = e.apply(r, start.Add(e.at))
		}
		if got := r.isThroughClaims(start.Add(c.at)); got != c.wantClaims {
			t.Errorf("%s: through claims: %t, want %t", name, got, c.wantClaims)
		}
	}
}

// A client waits longer for the controller on a lock with many holders, until a quick direct write has had to replace it.
func TestControllerWait_Table(t *testing.T) {
	for name, c := range map[string]struct {
		holders                int
		fallback, want, spread time.Duration
	}{
		"few holders":     {holders: 4, want: time.Second},
		"many holders":    {holders: 30, want: 3 * time.Second, spread: 3 * time.Second},
		"most holders":    {holders: 200, want: maxControllerWait},
		"quick fallback":  {holders: 30, fallback: 100 * time.Millisecond, want: time.Second},
		"a slow fallback": {holders: 30, fallback: time.Second, want: 3 * time.Second, spread: 3 * time.Second},
	} {
		v := New(nil, "a", "me", func() clock.Instant { return clock.Instant{} })
		lock := &v1alpha1.DistLock{}
		lock.ResourceVersion = "1"
		for i := range c.holders {
			lock.Status.Holders = append(lock.Status.Holders, v1alpha1.Hold{Owner: strconv.Itoa(i)})
		}
		v.Observe(lock)
		if c.fallback > 0 {
			v.batcher.rhythm.took = c.fallback
			v.RecordFallback()
		}
		if got := v.ControllerWait(t.Context(), time.Minute, 0); got < c.want || got > c.want+c.spread {
			t.Errorf("%s: got %s, want %s to %s", name, got, c.want, c.want+c.spread)
		}
	}
}
