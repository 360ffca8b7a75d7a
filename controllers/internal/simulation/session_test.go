package simulation

import (
	"testing"
	"time"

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
