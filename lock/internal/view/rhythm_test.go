package view

import (
	"testing"
	"time"
)

// Each row has back-to-back writes of 10 ms, and the pause that follows them.
func TestRhythm_Table(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		lost, won     int // first the lost races
		overdue, want time.Duration
	}{
		"one write":             {won: 1},
		"short streak":          {won: 90},
		"long streak":           {won: 110, want: 40 * ms},
		"late renewal":          {won: 1, overdue: 50 * ms, want: 60 * ms},
		"dead holder":           {won: 1, overdue: 9 * time.Second, want: 250 * ms},
		"one lost race":         {lost: 1, want: 20 * ms},
		"three lost races":      {lost: 3, want: 80 * ms},
		"many lost races":       {lost: 20, want: 1500 * ms},
		"a success after those": {lost: 3, won: 1, want: 60 * ms},
	} {
		var r rhythm
		now := time.Unix(1_800_000_000, 0)
		for i := range c.lost + c.won {
			r = r.after(now, now.Add(10*ms), i < c.lost)
			now = now.Add(10 * ms)
		}
		if got := r.pause(now, c.overdue, 0.5); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		now = now.Add(time.Minute)
		if got := r.after(now, now, false).pause(now, 0, 0.5); got != 0 {
			t.Errorf("%s: got %s after a quiet minute", name, got)
		}
	}
}

// The backoff against the controller is short only while writes are quick.
func TestRhythm_ShortBackoff(t *testing.T) {
	const window = 10 * time.Second
	for took, want := range map[time.Duration]time.Duration{300 * time.Millisecond: 1200 * time.Millisecond, time.Second: window} {
		if got := (rhythm{took: took, window: window}).withShortBackoff().window; got != want {
			t.Errorf("after a write of %s: got %s, want %s", took, got, want)
		}
	}
}
