package overload

import (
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

// fullNewKeys returns a NewKeys at its limit, and the requests that have queued.
func fullNewKeys() (g *NewKeys, queued []*Pass) {
	g = NewNewKeys()
	for i := range initialCreations {
		queued = append(queued, g.Join(fmt.Sprint("first-", i), true))
		queued[i].Queued()
	}
	return g, queued
}

// Keys without a deadline go first, and then the most recently requested. The requests for one key keep their order.
func TestNewKeys_Order(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, first := fullNewKeys()
		patient := g.Join("patient", false)
		older := g.Join("requested twice", true)
		other := g.Join("requested once", true)
		newer := g.Join("requested twice", true)
		for i, next := range []*Pass{patient, older, other} {
			if next.isOpen() {
				t.Fatalf("request %d may queue early", i)
			}
			first[i].Leave(false)
			if !next.isOpen() {
				t.Fatalf("request %d may not queue", i)
			}
		}
		if newer.isOpen() {
			t.Error("a request can create its claim before an older one for its key")
		}
		older.Queued()
		if !newer.isOpen() {
			t.Error("the second request for a key may not queue")
		}
	})
}

// Keys that are never created do not block the others for good, and leave nothing behind.
func TestNewKeys_StuckKeys(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g, stuck := fullNewKeys()
		healthy := g.Join("healthy", true)
		<-healthy.MayQueue()
		for _, p := range append(stuck, healthy) {
			p.Leave(false)
		}
		if len(g.keys) > 0 || g.creating != 0 {
			t.Errorf("%d keys and %d creations are left", len(g.keys), g.creating)
		}
	})
}
