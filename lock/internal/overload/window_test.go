package overload

import (
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// busyLoad gives each of eight clients a share of four claims, or two if its callers cancel.
var busyLoad = Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7}

func hasQueued(t *Ticket) bool { return !t.queuedAt.IsZero() }

// joinShared adds n Shared requests without a deadline.
func joinShared(l *Line, n int) (tickets []*Ticket) {
	for range n {
		tickets = append(tickets, l.Join(time.Time{}, 0, true))
	}
	return tickets
}

// cancelAfter has n requests wait for the given time, and cancels them.
func cancelAfter(l *Line, n int, d time.Duration) {
	tickets := joinShared(l, n)
	<-time.After(d)
	for _, t := range tickets {
		t.Cancel()
	}
}

// Each row says how many of a hundred equal requests join the queue.
func TestWindow_Size(t *testing.T) {
	for name, c := range map[string]struct {
		load         Load
		exclusive    bool
		timeout      time.Duration
		aheadSeconds int32
		canceled     int           // earlier requests, after a second
		lead         time.Duration // of the first request
		want         int
	}{
		"equal share":                 {load: busyLoad, want: 4},
		"at least one":                {load: Load{Pace: 25 * ms, Batch: 4, MaxHolders: 4, Rivals: 32}, want: 1},
		"half of the stored queue":    {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7, Own: 8}, want: 16},
		"free permits":                {load: Load{Pace: 25 * ms, Batch: 16, MaxHolders: 16, Rivals: 7, Room: 30}, want: 34},
		"after an Exclusive hold":     {load: Load{Pace: 25 * ms, Batch: 1, MaxHolders: 256, Rivals: 7}, want: 34},
		"one cancellation":            {load: busyLoad, canceled: 1, lead: 500 * ms, want: 4},
		"callers cancel":              {load: busyLoad, canceled: 2, lead: 500 * ms, want: 2},
		"canceled after longer waits": {load: busyLoad, canceled: 2, lead: 100 * ms, want: 4},
		"quiet lock":                  {load: Load{Pace: 25 * ms}, canceled: 2, lead: 500 * ms, want: 100},
		"slow lock":                   {load: Load{Pace: time.Second, Batch: 16}, canceled: 2, lead: 500 * ms, want: 100},
		"Exclusive":                   {load: busyLoad, exclusive: true, canceled: 2, lead: 500 * ms, want: 100},
		"priority":                    {load: busyLoad, aheadSeconds: 60, want: 100},
		"long timeout":                {load: busyLoad, timeout: time.Hour, want: 4},
		"the model has its deadline":  {load: busyLoad, timeout: 10 * time.Second, want: 17},
		"canceled before a deadline":  {load: busyLoad, timeout: 10 * time.Second, canceled: 2, lead: 500 * ms, want: 2},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			l := NewLine(func() Load { return c.load }, false)
			cancelAfter(l, c.canceled, time.Second)
			join := func() {
				var deadline time.Time
				if c.timeout > 0 {
					deadline = time.Now().Add(c.timeout)
				}
				l.Join(deadline, c.aheadSeconds, !c.exclusive)
			}
			join()
			<-time.After(c.lead)
			for range 99 {
				join()
			}
			if l.model.queued != c.want {
				t.Errorf("%s: %d requests have joined the queue, want %d", name, l.model.queued, c.want)
			}
		})
	}
}

// Each row says whether the oldest waiting request or the newest one takes a free place.
func TestWindow_Order(t *testing.T) {
	for name, c := range map[string]struct {
		canceled   int // earlier requests, after a second
		waited     time.Duration
		wantNewest bool
	}{
		"no cancellation":               {waited: 600 * ms},
		"one cancellation":              {canceled: 1, waited: 600 * ms},
		"callers cancel":                {canceled: 10, waited: 600 * ms, wantNewest: true},
		"canceled after longer waits":   {canceled: 10, waited: 100 * ms},
		"the oldest has outlasted them": {canceled: 10, waited: 1100 * ms},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			l := NewLine(func() Load { return busyLoad }, false)
			cancelAfter(l, c.canceled, time.Second)
			tickets := joinShared(l, 10)
			waiting := slices.DeleteFunc(slices.Clone(tickets), hasQueued)
			<-time.After(c.waited)
			for i := 0; !slices.ContainsFunc(waiting, hasQueued); i++ {
				tickets[i].Leave()
			}
			oldest, newest := hasQueued(waiting[0]), hasQueued(waiting[len(waiting)-1])
			if newest != c.wantNewest || oldest == newest {
				t.Errorf("%s: the oldest has queued: %t; the newest: %t", name, oldest, newest)
			}
		})
	}
}

// A request does not wait for a place in the window beyond half of its timeout.
func TestWindow_LeavesTimeForTheQueue(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		l := NewLine(func() Load { return busyLoad }, false)
		joinShared(l, 4)
		ticket := l.Join(time.Now().Add(time.Hour), 0, true)
		for _, want := range []bool{false, true} {
			<-time.After(29 * time.Minute)
			l.Review(false)
			if hasQueued(ticket) != want {
				t.Errorf("with %s left, the request has queued: %t", time.Until(ticket.deadline), !want)
			}
		}
	})
}

// The client forgets cancellations after a while, or once as many requests have waited longer without one.
func TestPatience_Ends(t *testing.T) {
	var p patience
	for range 3 {
		p = p.afterCancellation(time.Second, noon)
	}
	outlasted := p.afterWait(2*time.Second, noon).afterWait(2*time.Second, noon)
	servedSooner := p.afterWait(ms, noon).afterWait(ms, noon)
	got := []time.Duration{p.limit(noon), servedSooner.limit(noon), outlasted.limit(noon), p.limit(noon.Add(2 * time.Second))}
	if want := []time.Duration{time.Second, time.Second, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("got the limits %v, want %v", got, want)
	}
}
