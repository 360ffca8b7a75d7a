package protocol_test

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Two controllers have observed the requests of one second in different orders, and decide alternately. Each must keep
// the order that the other has stored, and earlier seconds always come first.
func TestQueue_StoredOrderBreaksTies(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{server: newServer(100, v1alpha1.DistLockSpec{})}
		seen := [2]map[string]int64{{}, {}}
		held := map[string]protocol.HoldFacts{}
		decide := func(t *rapid.T) {
			c := rapid.IntRange(0, 1).Draw(t, "controller")
			requests := slices.Clone(w.waiters)
			for i := range requests {
				requests[i].FirstVersion = seen[c][requests[i].Owner]
			}
			before := w.lock.Status.Queue
			next, e := protocol.Decide(w.read(), protocol.Observed{Requests: requests, Holds: held}, noon)
			if err := w.update(next); err != nil {
				t.Fatal(err)
			}
			clear(held)
			w.checkGrantOrder(t, before, e)
		}
		t.Repeat(map[string]func(*rapid.T){
			"arrive": func(t *rapid.T) {
				w.serverSecond += rapid.IntRange(0, 1).Draw(t, "seconds later")
				for range rapid.IntRange(1, 20).Draw(t, "how many") {
					r := requestAt(w.drawWaiter(t), w.serverSecond, 0)
					w.waiters = append(w.waiters, r)
					for c := range seen {
						seen[c][r.Owner] = rapid.Int64Range(0, 9).Draw(t, "seen")
					}
				}
			},
			"end": func(*rapid.T) {
				for _, h := range w.lock.Status.Holders {
					held[h.Owner] = protocol.HoldFacts{Ended: true}
				}
			},
			"give up":    w.giveUp,
			"decide":     decide,
			"decide too": decide,
		})
	})
}

// checkGrantOrder compares the order before and after a decision, and removes the granted requests from the expected queue.
func (w *world) checkGrantOrder(t *rapid.T, before []v1alpha1.Waiter, e protocol.Effects) {
	joined := map[string]time.Time{}
	for _, r := range w.waiters {
		joined[r.Owner] = r.Since
	}
	var turns []string // the earlier waiters that are granted or still wait, in their new order
	var last time.Time
	take := func(owner string) {
		if joined[owner].Before(last) {
			t.Fatalf("%s, from an earlier second, follows a request from %v", owner, last)
		}
		last = joined[owner]
		if slices.ContainsFunc(before, func(q v1alpha1.Waiter) bool { return q.Owner == owner }) {
			turns = append(turns, owner)
		}
	}
	for _, h := range e.Granted {
		take(h.Owner)
	}
	for _, r := range e.Waiting {
		take(r.Owner)
	}
	i := 0
	for _, q := range before {
		if i < len(turns) && turns[i] == q.Owner {
			i++
		}
	}
	if i < len(turns) {
		t.Fatalf("stored as %s, and served as %v", owners(requestsOf(before)), turns)
	}
	for _, h := range e.Granted {
		w.waiters = slices.DeleteFunc(w.waiters, func(r protocol.Request) bool { return r.Owner == h.Owner })
	}
}
