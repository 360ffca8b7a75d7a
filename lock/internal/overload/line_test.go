package overload

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// busyLoad gives each of eight clients a share of four claims.
var busyLoad = Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7}

func hasQueued(t *Ticket) bool { return !t.queuedAt.IsZero() }

// cancelAfter has n requests arrive at an interval, and cancels each when it has waited for the given time.
func cancelAfter(l *Line, n int, interval, d time.Duration) {
	for range n {
		time.AfterFunc(d, l.Join(time.Time{}, 0, false).Cancel)
		<-time.After(interval)
	}
	<-time.After(d + ms)
}

// deadlineAfter returns the zero time for no timeout.
func deadlineAfter(timeout time.Duration) time.Time {
	if timeout == 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

// Each row says how many of a hundred equal requests join the queue.
func TestLine_Share(t *testing.T) {
	for name, c := range map[string]struct {
		load         Load
		exclusive    bool
		timeout      time.Duration
		aheadSeconds int32
		lead         time.Duration // of the first request
		want         int
	}{
		"equal share":               {load: busyLoad, want: 4},
		"at least one":              {load: Load{Pace: 25 * ms, Batch: 4, MaxHolders: 4, Rivals: 32}, want: 1},
		"half of the stored queue":  {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7, Own: 8}, want: 16},
		"free permits":              {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7, Room: 30}, want: 34},
		"burst on a large lock":     {load: Load{Pace: 25 * ms, Batch: 56, MaxHolders: 256, Rivals: 7, Room: 200}, want: 100},
		"large lock, slow grants":   {load: Load{Pace: 25 * ms, Batch: 56, MaxHolders: 256, OwnFraction: 0.125, Room: 200}, lead: time.Second, want: 2},
		"large lock, first delay":   {load: Load{Pace: 25 * ms, Batch: 56, MaxHolders: 256, OwnFraction: 0.125, Room: 200}, lead: 500 * ms, timeout: 600 * ms, want: 10},
		"large lock, late grant":    {load: Load{Pace: 25 * ms, Batch: 56, MaxHolders: 256, OwnFraction: 0.125, Room: 200}, lead: 800 * ms, timeout: time.Second, want: 2},
		"small lock, first delay":   {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 48, Rivals: 7, OwnFraction: 0.0625, Room: 32}, lead: 500 * ms, want: 40},
		"small lock, stalled":       {load: Load{Batch: 16, MaxHolders: 48, OwnFraction: 0.0625, Room: 32}, lead: time.Second, want: 4},
		"small lock, backlog":       {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 3, OwnFraction: 0.0625}, lead: time.Second, want: 8},
		"large lock, no grants yet": {load: Load{Batch: 4, MaxHolders: 256, OwnFraction: 1, Room: 252}, lead: time.Second, want: 16},
		"behind an Exclusive hold":  {load: Load{Pace: 25 * ms, Batch: 1, MaxHolders: 256, Rivals: 7, Exclusive: true}, lead: time.Second, want: 34},
		"quiet lock":                {load: Load{Pace: 25 * ms}, want: 100},
		"slow lock":                 {load: Load{Pace: time.Second, Batch: 16}, want: 100},
		"slow lock, free permits":   {load: Load{Batch: 5, MaxHolders: 10, Room: 5}, want: 100},
		"Exclusive":                 {load: busyLoad, exclusive: true, want: 100},
		"priority":                  {load: busyLoad, aheadSeconds: 60, want: 100},
		"long timeout":              {load: busyLoad, timeout: time.Hour, want: 4},
		"short timeout":             {load: busyLoad, timeout: 10 * time.Second, want: 4},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			l := NewLine(func() Load { return c.load }, false)
			l.Join(deadlineAfter(c.timeout), c.aheadSeconds, !c.exclusive)
			<-time.After(c.lead)
			for range 99 {
				l.Join(deadlineAfter(c.timeout), c.aheadSeconds, !c.exclusive)
			}
			if l.model.queued != c.want {
				t.Errorf("%s: %d requests have joined the queue, want %d", name, l.model.queued, c.want)
			}
		})
	}
}

// Earlier callers have canceled after two seconds, and the queue takes as long. Each row says whether a request is held
// back. If so, it joins the queue once it has outlasted them.
func TestLine_LearnedDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		canceled     int
		interval     time.Duration // between the cancellations, or zero for 100 ms
		lead         time.Duration // of another request
		others       int
		timeout      time.Duration
		aheadSeconds int32
		multiLock    bool
		wantHeld     bool
	}{
		"no cancellation":             {lead: time.Second},
		"one cancellation":            {canceled: 1, lead: time.Second},
		"one errgroup":                {canceled: 10, interval: ms, lead: time.Second, others: 16},
		"callers cancel":              {canceled: 10, lead: time.Second, wantHeld: true},
		"before a long timeout":       {canceled: 10, lead: time.Second, timeout: time.Minute, wantHeld: true},
		"no time to outlast them":     {canceled: 10, lead: time.Second, timeout: 2400 * ms},
		"canceled after longer waits": {canceled: 10, lead: 100 * ms},
		"behind other clients":        {canceled: 10, lead: 100 * ms, others: 16, wantHeld: true},
		"behind few other waiters":    {canceled: 10, lead: 100 * ms, others: 2},
		"priority":                    {canceled: 10, lead: time.Second, aheadSeconds: 60},
		"several locks":               {canceled: 10, lead: time.Second, multiLock: true},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			l := NewLine(func() Load { return Load{Pace: 100 * ms, Waiting: 20, Others: c.others} }, c.multiLock)
			cancelAfter(l, c.canceled, cmp.Or(c.interval, 100*ms), 2*time.Second)
			l.Join(time.Time{}, 0, false)
			<-time.After(c.lead)
			ticket := l.Join(deadlineAfter(c.timeout), c.aheadSeconds, false)
			if hasQueued(ticket) == c.wantHeld {
				t.Errorf("%s: the request has joined the queue: %t", name, hasQueued(ticket))
			}
			<-time.After(2500 * ms)
			l.Review(false)
			if !hasQueued(ticket) {
				t.Errorf("%s: the request is still held back", name)
			}
		})
	}
}

// The client forgets cancellations after a while, or once as many requests have waited longer without one.
func TestPatience_Ends(t *testing.T) {
	var p cancelEstimate
	for _, ago := range []time.Duration{200 * ms, 100 * ms, 0} {
		p = p.afterCancellation(time.Second, noon.Add(-ago))
	}
	outlasted := p.afterWait(2*time.Second, noon).afterWait(2*time.Second, noon)
	servedSooner := p.afterWait(ms, noon).afterWait(ms, noon)
	got := []time.Duration{p.limit(noon), servedSooner.limit(noon), outlasted.limit(noon), p.limit(noon.Add(4 * time.Second))}
	if want := []time.Duration{time.Second, time.Second, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("got the limits %v, want %v", got, want)
	}
}

// Callers that cancel are held back even if earlier waits have ended together. All that outlast them join the queue.
func TestLine_LearnsAfterSimultaneousGrants(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		l := NewLine(func() Load { return Load{Pace: 100 * ms, Waiting: 20, Others: 16} }, false)
		granted := []*Ticket{l.Join(time.Time{}, 0, false), l.Join(time.Time{}, 0, false)}
		<-time.After(100 * ms)
		for _, ticket := range granted {
			ticket.Leave()
		}
		cancelAfter(l, 10, 100*ms, 2*time.Second)
		older, newer := l.Join(time.Time{}, 0, false), l.Join(time.Time{}, 0, false)
		if hasQueued(older) || hasQueued(newer) {
			t.Error("a request that will be canceled has joined the queue")
		}
		<-time.After(2500 * ms)
		l.Review(false)
		if !hasQueued(older) || !hasQueued(newer) {
			t.Error("a patient request is still held back")
		}
	})
}

// After an overload, a multi-lock request does not rest until its timeout while its locks are free.
func TestLine_FreeLocksEndRest(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		l := NewLine(func() Load { return Load{Rivals: manyRivals} }, true)
		timedOut := l.Join(deadlineAfter(time.Second), 0, false)
		<-time.After(time.Second)
		timedOut.Leave()
		ticket := l.Join(deadlineAfter(time.Second), 0, false)
		if hasQueued(ticket) {
			t.Fatal("the client does not rest")
		}
		l.Review(true)
		if !hasQueued(ticket) {
			t.Error("the request is still held back")
		}
	})
}

// A flood stays in the client when it stalls a busy lock, so that the holders can renew.
func TestLine_ShareOutlastsStall(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		load := busyLoad
		l := NewLine(func() Load { return load }, false)
		for range 100 {
			l.Join(time.Time{}, 0, true)
		}
		share := l.model.queued
		load.Pace = time.Second
		l.Review(false)
		if l.model.queued != share {
			t.Errorf("%d requests have joined the queue, want %d", l.model.queued, share)
		}
	})
}

// All patient requests for a slow Shared lock join its queue, so that those of other clients do not pass them.
func TestLine_SlowLockHasNoShare(t *testing.T) {
	slow := Load{Pace: time.Second, Batch: 16, MaxHolders: 16, Rivals: 7, Waiting: 100}
	for name, c := range map[string]struct {
		earlier Load
		timeout time.Duration // of two earlier requests
	}{
		"behind patient requests":  {earlier: slow},
		"behind hopeless requests": {earlier: slow, timeout: 5 * time.Second},
		"after it was busy":        {earlier: busyLoad},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			load := c.earlier
			l := NewLine(func() Load { return load }, false)
			for range 2 {
				l.Join(deadlineAfter(c.timeout), 0, true)
			}
			<-time.After(time.Second)
			load = slow
			for i := range 20 {
				if !hasQueued(l.Join(time.Time{}, 0, true)) {
					t.Fatalf("%s: request %d is held back", name, i)
				}
			}
		})
	}
}
