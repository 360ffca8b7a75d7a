package linearizability

import (
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// newTurn returns a turn with the given times. Until defaults to the far future.
func newTurn(process string, permits int, token, asked, granted, given int64, writes ...history.Write) *history.Turn {
	return &history.Turn{
		Process: process, Lock: "x", Permits: permits, Token: token,
		Requested: asked, Granted: granted, ReleaseStarted: given, Until: 1000, Writes: writes,
	}
}

func until(t *history.Turn, until int64) *history.Turn {
	t.Until = until
	return t
}

func withLock(lock string, t *history.Turn) *history.Turn {
	t.Lock = lock
	return t
}

func local(process int, t *history.Turn) *history.Turn {
	t.Local = process
	return t
}

func newWrite(called, returned int64, before, value string, outcome history.Outcome) history.Write {
	return history.Write{Called: called, Returned: returned, Before: before, Value: value, Outcome: outcome}
}

// The model accepts exactly the histories that the invariants allow.
func TestModel_AllowedHistories(t *testing.T) {
	const accepted, rejected, unknown = history.Accepted, history.Rejected, history.Unknown
	for _, c := range []struct {
		name  string
		legal bool
		turns []*history.Turn
	}{
		{"one after the other", true, []*history.Turn{newTurn("a", 0, 1, 1, 2, 5), newTurn("b", 0, 2, 3, 6, 8)}},
		{"two concurrent Exclusive holds", false, []*history.Turn{newTurn("a", 0, 1, 1, 2, 5), newTurn("b", 0, 2, 3, 4, 8)}},
		{"the second was handed the lock before the first could hear that it is released", true,
			[]*history.Turn{newTurn("a", 0, 1, 1, 2, 5), newTurn("b", 0, 2, 3, 5, 8)}},
		{"a token that does not rise", false, []*history.Turn{newTurn("a", 0, 2, 1, 2, 5), newTurn("b", 0, 2, 3, 6, 8)}},
		{"local turns under one hold", true, []*history.Turn{local(7, newTurn("a", 0, 1, 1, 2, 5)), local(7, newTurn("b", 0, 1, 3, 6, 8))}},
		{"concurrent local turns", false, []*history.Turn{local(7, newTurn("a", 0, 1, 1, 2, 5)), local(7, newTurn("b", 0, 1, 3, 4, 8))}},
		{"local turns of two processes with one token", false, []*history.Turn{local(7, newTurn("a", 0, 1, 1, 2, 5)), local(8, newTurn("b", 0, 1, 3, 6, 8))}},
		{"responses out of order", true, []*history.Turn{until(newTurn("a", 0, 1, 1, 9, 9), 5), newTurn("b", 0, 2, 3, 6, 8)}},
		{"one killed whose lease has ended", true, []*history.Turn{until(newTurn("a", 0, 1, 1, 2, 0), 5), newTurn("b", 0, 2, 3, 6, 8)}},
		{"one killed whose lease has not ended", false, []*history.Turn{until(newTurn("a", 0, 1, 1, 2, 0), 7), newTurn("b", 0, 2, 3, 6, 8)}},
		{"a request with an unknown result", true, []*history.Turn{newTurn("a", 0, 0, 1, 0, 0), newTurn("b", 0, 2, 3, 6, 8)}},

		{"Shared ones together, with one token", true, []*history.Turn{newTurn("a", 1, 5, 1, 2, 9), newTurn("b", 2, 5, 1, 3, 8)}},
		{"Shared ones beyond the capacity", false, []*history.Turn{newTurn("a", 2, 5, 1, 2, 9), newTurn("b", 2, 6, 1, 3, 8)}},
		{"Shared during Exclusive", false, []*history.Turn{newTurn("a", 0, 5, 1, 2, 9), newTurn("b", 1, 6, 1, 3, 8)}},
		{"Exclusive during Shared", false, []*history.Turn{newTurn("a", 1, 5, 1, 2, 9), newTurn("b", 0, 6, 1, 3, 8)}},
		{"an old token for a later Shared hold", false, []*history.Turn{newTurn("a", 1, 5, 1, 2, 4), newTurn("b", 1, 5, 6, 7, 9)}},

		{"writes in order", true, []*history.Turn{
			newTurn("a", 0, 1, 1, 2, 5, newWrite(3, 4, "", "a1", accepted)), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "a1", "b1", accepted)),
		}},
		{"a late write that is rejected", true, []*history.Turn{
			until(newTurn("a", 0, 1, 1, 2, 0, newWrite(8, 9, "", "a1", rejected)), 5), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "", "b1", accepted)),
		}},
		{"a late write that is accepted", false, []*history.Turn{
			until(newTurn("a", 0, 1, 1, 2, 0, newWrite(9, 10, "b1", "a1", accepted)), 5), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "", "b1", accepted)),
		}},
		{"a write that is lost", false, []*history.Turn{
			newTurn("a", 0, 1, 1, 2, 5, newWrite(3, 4, "", "a1", accepted)), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "", "b1", accepted)),
		}},
		{"a fresh write that is rejected", false, []*history.Turn{newTurn("a", 0, 1, 1, 2, 5, newWrite(3, 4, "", "a1", rejected))}},
		{"an unknown write that was stored", true, []*history.Turn{
			until(newTurn("a", 0, 1, 1, 2, 0, newWrite(3, 0, "", "a1", unknown)), 5), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "a1", "b1", accepted)),
		}},
		{"an unknown write that was not", true, []*history.Turn{
			until(newTurn("a", 0, 1, 1, 2, 0, newWrite(3, 0, "", "a1", unknown)), 5), newTurn("b", 0, 2, 3, 6, 9, newWrite(7, 8, "", "b1", accepted)),
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			legal := true
			for _, all := range operations(c.turns, map[string]int{"x": 3}) {
				legal = legal && porcupine.CheckOperations(model, all)
			}
			if legal != c.legal {
				t.Errorf("legal: %t, want %t", legal, c.legal)
			}
		})
	}
}
