package overload

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// The limit shrinks only if a creation is slow for this client.
func TestCreationLimit_Table(t *testing.T) {
	for name, c := range map[string]struct {
		before   creationLimit
		took     time.Duration
		created  bool
		wantKeys float64
	}{
		"quick":          {before: creationLimit{keys: 8}, took: 100 * time.Millisecond, created: true, wantKeys: 8.5},
		"at the maximum": {before: creationLimit{keys: maxCreations}, took: 100 * time.Millisecond, created: true, wantKeys: maxCreations},
		"slow":           {before: creationLimit{keys: 8, fastestWrite: 30 * time.Millisecond}, took: time.Second, created: true, wantKeys: 6},
		"distant client": {before: creationLimit{keys: 8, fastestWrite: 300 * time.Millisecond}, took: time.Second, created: true, wantKeys: 8.5},
		"timed out":      {before: creationLimit{keys: 8}, took: 2 * time.Second, wantKeys: 6},
		"canceled":       {before: creationLimit{keys: 8}, took: time.Millisecond, wantKeys: 8},
		"at the minimum": {before: creationLimit{keys: 1}, took: 2 * time.Second, wantKeys: 1},
	} {
		if got := c.before.after(c.took, c.created).keys; got != c.wantKeys {
			t.Errorf("%s: %v keys, want %v", name, got, c.wantKeys)
		}
	}
}

func (p *Pass) isOpen() bool {
	select {
	case <-p.MayQueue():
		return true
	default:
		return false
	}
}

func inAnHour() time.Time { return time.Now().Add(time.Hour) }

// fullNewKeys returns a NewKeys at its limit, and the requests that have queued.
func fullNewKeys() (g *NewKeys, queued []*Pass) {
	g = NewNewKeys()
	for i := range initialCreations {
		queued = append(queued, g.Join(fmt.Sprint("first-", i), inAnHour()))
		queued[i].Queued()
	}
	return g, queued
}

// wantServed creates one key after the other, and fails unless they begin in this order. It keeps the limit
// constant, and returns the requests whose keys are then being created.
func wantServed(t *testing.T, g *NewKeys, creating []*Pass, order ...*Pass) (stillCreating []*Pass) {
	t.Helper()
	for i, next := range order {
		if next.isOpen() {
			t.Fatalf("request %d may queue early", i)
		}
		g.limit = creationLimit{keys: initialCreations}
		creating[0].Leave(true)
		if !next.isOpen() {
			t.Fatalf("request %d may not queue", i)
		}
		creating = append(creating[1:], next)
	}
	return creating
}

// Keys without a deadline go first, and then those with equal timeouts by their first request. The requests for one key keep their order.
func TestNewKeys_Order(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		older := g.Join("requested twice", inAnHour())
		other := g.Join("requested once", inAnHour())
		newer := g.Join("requested twice", inAnHour())
		last := g.Join("last", inAnHour())
		patient := g.Join("patient", time.Time{})
		wantServed(t, g, creating, patient, older, other, last)
		if newer.isOpen() {
			t.Error("a request can create its claim before an older one for its key")
		}
		older.Queued()
		if !newer.isOpen() {
			t.Error("the second request for a key may not queue")
		}
	})
}

// A request with a short timeout does not wait behind a batch that has more time, even if the batch has requested its key.
func TestNewKeys_EarliestDeadlineFirst(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		first := g.Join("first", inAnHour())
		second := g.Join("second", inAnHour())
		shared := g.Join("shared", inAnHour())
		urgent := g.Join("urgent", time.Now().Add(time.Second))
		g.Join("urgent", inAnHour())
		g.Join("shared", time.Now().Add(time.Minute))
		wantServed(t, g, creating, urgent, shared, first, second)
	})
}

// Once a request has given up or has used two thirds of its time, the most recently requested key goes first. The order
// returns to FIFO when the backlog is gone.
func TestNewKeys_OrderUnderOverload(t *testing.T) {
	const timeout = 300 * time.Millisecond
	for name, c := range map[string]struct {
		wait         time.Duration
		givesUp      bool
		isOverloaded bool
	}{
		"in time":  {wait: timeout*2/3 - time.Millisecond},
		"late":     {wait: timeout*2/3 + time.Millisecond, isOverloaded: true},
		"gives up": {givesUp: true, isOverloaded: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				g, creating := fullNewKeys()
				first := g.Join("first", time.Now().Add(timeout))
				second := g.Join("second", inAnHour())
				third := g.Join("third", inAnHour())
				g.Join("second", inAnHour())
				patient := g.Join("patient", time.Time{})
				<-time.After(c.wait)
				if c.givesUp {
					g.Join("abandoned", inAnHour()).Leave(false)
				}
				order := []*Pass{patient, first, second, third}
				if c.isOverloaded {
					order = []*Pass{patient, second, third, first}
				}
				creating = wantServed(t, g, creating, order...)
				earlier := g.Join("earlier", inAnHour())
				later := g.Join("later", inAnHour())
				wantServed(t, g, creating, earlier, later)
			})
		})
	}
}

// A request that was served in time causes no overload afterwards, and neither does one that gave up without a backlog.
func TestNewKeys_PastRequestsCauseNoOverload(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		served := g.Join("served", time.Now().Add(time.Millisecond))
		wantServed(t, g, creating, served)
		served.Leave(true)
		g.Join("abandoned", inAnHour()).Leave(false)
		g.limit = creationLimit{keys: initialCreations}
		creating = append(creating[1:], g.Join("fills the limit", inAnHour()))
		earlier := g.Join("earlier", inAnHour())
		later := g.Join("later", inAnHour())
		<-time.After(100 * time.Millisecond)
		wantServed(t, g, creating, earlier, later)
	})
}

// Keys that are never created do not block the others for good, and leave nothing behind.
func TestNewKeys_StuckKeys(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, stuck := fullNewKeys()
		healthy := g.Join("healthy", inAnHour())
		<-healthy.MayQueue()
		for _, p := range append(stuck, healthy) {
			p.Leave(false)
		}
		if len(g.keys) > 0 || g.creating != 0 {
			t.Errorf("%d keys and %d creations are left", len(g.keys), g.creating)
		}
	})
}

// Neither an overload nor a further request for the same key moves a request without a deadline behind later ones.
func TestNewKeys_NoDeadlineKeepsPosition(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		first := g.Join("a", time.Time{})
		second := g.Join("b", time.Time{})
		g.Join("a", time.Time{})
		last := g.Join("c", inAnHour())
		g.Join("impatient", inAnHour()).Leave(false)
		wantServed(t, g, creating, first, second, last)
	})
}

// A further request for a key that is being created takes no room from other keys.
func TestNewKeys_SecondRequestDuringCreation(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		g.Join("first-1", inAnHour()).Queued()
		wantServed(t, g, creating, g.Join("other", inAnHour()))
	})
}

// The end of an old request does not let a later one pass the request that is waiting for the same key.
func TestNewKeys_OldRequestEndsLate(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, creating := fullNewKeys()
		old := creating[0]
		old.Reject(errors.New("too many keys"))
		g.Join("other", inAnHour())
		g.Join("first-0", inAnHour())
		old.Leave(false)
		if !g.IsAwaited("first-0") {
			t.Error("a later request would not wait behind the earlier one")
		}
	})
}

// Successive requests for one key that is never created do not hold up another key.
func TestNewKeys_StuckKeyCountsOnce(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g := NewNewKeys()
		for range initialCreations {
			g.Join("stuck", time.Time{}).Queued()
		}
		select {
		case <-g.Join("other", time.Time{}).MayQueue():
		default:
			t.Error("the other key is held back")
		}
	})
}
