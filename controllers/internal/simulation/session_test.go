package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A hold that joins a session is one turn. It expires only if its program dies, however long it lasts.
func TestSession_HistoryAndCounters(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disturb  func(w *world, holder *request, replaceLeader func())
		want     protocol.Ending
		expiries int
	}{
		"released":    {want: protocol.Released, disturb: func(*world, *request, func()) {}},
		"new leader":  {want: protocol.Released, disturb: func(_ *world, _ *request, replaceLeader func()) { replaceLeader() }},
		"dead holder": {want: protocol.Expired, expiries: 1, disturb: func(w *world, holder *request, _ func()) { w.crash(holder.process) }},
		"revoked":     {want: protocol.Revoked, disturb: func(w *world, _ *request, _ func()) { w.local.revoke("a") }},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(spec{}, "a", "session")
				histories := &sharedStore{objects: store{}}
				crash := w.local.recordHistory(histories)
				w.runFor(time.Second)
				holder := w.local.start(request{kind: program, locks: "a", session: "session", duration: 2 * time.Minute})
				w.runFor(30 * time.Second)
				c.disturb(w, holder, func() {
					crash()
					w.local.replaceControllers()
					w.local.recordHistory(histories)
				})
				w.runFor(4 * time.Minute)
				turns := w.storedHistory(histories).Turns
				if len(turns) != 1 || turns[0].State != string(c.want) || turns[0].Holder != holder.name+"-0" {
					w.failf("the history has %+v", turns)
				}
				if n := w.local.scrape().sum(`distlock_expiries_total{lock="a"`); n != c.expiries {
					w.failf("%d expiries are counted, want %d", n, c.expiries)
				}
			})
		})
	}
}

// While holds in sessions last, the timeline has each of them once, even if they share their token.
func TestSession_TimelineDuringHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		histories := &sharedStore{objects: store{}}
		w.shareTokenInSessions(histories)
		w.local.apply(change{object: w.storedHistory(histories)})
		inspector := (&observer{cluster: w.local}).inspector()
		past, _, err := inspector.Timeline(w.ctx, must(inspector.UsageWithPods(w.ctx, w.local.lock("a"))), time.Hour)
		var states []string
		for _, e := range past.Entries {
			if e.Mode == v1alpha1.Shared {
				states = append(states, string(e.State))
			}
		}
		if err != nil || !slices.Equal(states, []string{v1alpha1.TurnHolding, v1alpha1.TurnHolding}) {
			w.failf("the timeline has %+v: %v", past.Entries, err)
		}
	})
}

// A new leader cannot tell two holds in sessions apart if they share their token, so it gives neither the end of the other.
func TestSession_NewLeaderDoesNotGuess(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		histories := &sharedStore{objects: store{}}
		long, crash := w.shareTokenInSessions(histories)
		crash()
		w.local.replaceControllers()
		w.local.recordHistory(histories)
		w.runFor(5 * time.Minute)
		for _, turn := range w.storedHistory(histories).Turns {
			if strings.Contains(turn.Holder, long.name) && turn.State != v1alpha1.TurnHolding {
				w.failf("%s still holds the lock, but the history has %+v", long.name, turn)
			}
		}
	})
}

// shareTokenInSessions lets one write grant the lock a to two programs, and waits until the history has them. It returns the one
// that holds it longer, and a function that stops the recording.
func (w *world) shareTokenInSessions(histories *sharedStore) (long *request, crash func()) {
	w.withLocks(spec{}, "a", "s1", "s2")
	crash = w.local.recordHistory(histories)
	w.runFor(time.Second)
	w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
	long = w.local.submit(request{kind: program, locks: "a", mode: v1alpha1.Shared, session: "s1", duration: 20 * time.Minute})
	w.runFor(time.Second)
	w.local.submit(request{kind: program, locks: "a", mode: v1alpha1.Shared, session: "s2", duration: 5 * time.Minute})
	w.runFor(3 * time.Minute)
	return long, crash
}
