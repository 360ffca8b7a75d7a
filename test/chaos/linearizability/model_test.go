package linearizability

import (
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// turn returns a turn with the given times. Until defaults to the far future.
func turn(process string, permits int, token, asked, granted, given int64, writes ...history.Write) *history.Turn {
	return &history.Turn{
		Process: process, Lock: "x", Permits: permits, Token: token,
		Requested: asked, Granted: granted, ReleaseStarted: given, Until: 1000, Writes: writes,
	}
}

func until(t *history.Turn, until int64) *history.Turn {
	t.Until = until
	return t
}

func local(process int, t *history.Turn) *history.Turn {
	t.Local = process
	return t
}

func wrote(called, returned int64, before, value string, outcome history.Outcome) history.Write {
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
		{"one after the other", true, []*history.Turn{turn("a", 0, 1, 1, 2, 5), turn("b", 0, 2, 3, 6, 8)}},
		{"two alone at once", false, []*history.Turn{turn("a", 0, 1, 1, 2, 5), turn("b", 0, 2, 3, 4, 8)}},
		{"the second was handed the lock before the first could hear that it is released", true,
			[]*history.Turn{turn("a", 0, 1, 1, 2, 5), turn("b", 0, 2, 3, 5, 8)}},
		{"a token that does not rise", false, []*history.Turn{turn("a", 0, 2, 1, 2, 5), turn("b", 0, 2, 3, 6, 8)}},
		{"local turns under one hold", true, []*history.Turn{local(7, turn("a", 0, 1, 1, 2, 5)), local(7, turn("b", 0, 1, 3, 6, 8))}},
		{"local turns at once", false, []*history.Turn{local(7, turn("a", 0, 1, 1, 2, 5)), local(7, turn("b", 0, 1, 3, 4, 8))}},
		{"local turns of two processes with one token", false, []*history.Turn{local(7, turn("a", 0, 1, 1, 2, 5)), local(8, turn("b", 0, 1, 3, 6, 8))}},
		{"two whose answers come in the wrong order", true, []*history.Turn{until(turn("a", 0, 1, 1, 9, 9), 5), turn("b", 0, 2, 3, 6, 8)}},
		{"one killed whose lease has ended", true, []*history.Turn{until(turn("a", 0, 1, 1, 2, 0), 5), turn("b", 0, 2, 3, 6, 8)}},
		{"one killed whose lease has not ended", false, []*history.Turn{until(turn("a", 0, 1, 1, 2, 0), 7), turn("b", 0, 2, 3, 6, 8)}},
		{"a request of which nobody knows", true, []*history.Turn{turn("a", 0, 0, 1, 0, 0), turn("b", 0, 2, 3, 6, 8)}},

		{"Shared ones together, with one token", true, []*history.Turn{turn("a", 1, 5, 1, 2, 9), turn("b", 2, 5, 1, 3, 8)}},
		{"Shared ones beyond the capacity", false, []*history.Turn{turn("a", 2, 5, 1, 2, 9), turn("b", 2, 6, 1, 3, 8)}},
		{"Shared beside Exclusive", false, []*history.Turn{turn("a", 0, 5, 1, 2, 9), turn("b", 1, 6, 1, 3, 8)}},
		{"Exclusive beside Shared", false, []*history.Turn{turn("a", 1, 5, 1, 2, 9), turn("b", 0, 6, 1, 3, 8)}},
		{"an old token for a Shared one that comes later", false, []*history.Turn{turn("a", 1, 5, 1, 2, 4), turn("b", 1, 5, 6, 7, 9)}},

		{"writes in order", true, []*history.Turn{
			turn("a", 0, 1, 1, 2, 5, wrote(3, 4, "", "a1", accepted)), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "a1", "b1", accepted)),
		}},
		{"a late write that is refused", true, []*history.Turn{
			until(turn("a", 0, 1, 1, 2, 0, wrote(8, 9, "", "a1", rejected)), 5), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "", "b1", accepted)),
		}},
		{"a late write that is accepted", false, []*history.Turn{
			until(turn("a", 0, 1, 1, 2, 0, wrote(9, 10, "b1", "a1", accepted)), 5), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "", "b1", accepted)),
		}},
		{"a write that is lost", false, []*history.Turn{
			turn("a", 0, 1, 1, 2, 5, wrote(3, 4, "", "a1", accepted)), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "", "b1", accepted)),
		}},
		{"a fresh write that is refused", false, []*history.Turn{turn("a", 0, 1, 1, 2, 5, wrote(3, 4, "", "a1", rejected))}},
		{"an unknown write that was stored", true, []*history.Turn{
			until(turn("a", 0, 1, 1, 2, 0, wrote(3, 0, "", "a1", unknown)), 5), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "a1", "b1", accepted)),
		}},
		{"an unknown write that was not", true, []*history.Turn{
			until(turn("a", 0, 1, 1, 2, 0, wrote(3, 0, "", "a1", unknown)), 5), turn("b", 0, 2, 3, 6, 9, wrote(7, 8, "", "b1", accepted)),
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
