package linearizability

import (
	"testing"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// The checker finds violations of each invariant.
func TestInvariants_CheckerFindsViolations(t *testing.T) {
	capacity := map[string]int{"x": 3}
	holding := func(turns ...*history.Turn) []string {
		return append(checkNoOverlap(turns, capacity), checkNoEarlyEnd(turns)...)
	}
	gone := newTurn("a", 0, 1, 1, 2, 5)
	gone.Gone = 6
	written := newTurn("a", 0, 4, 1, 2, 5, newWrite(3, 4, "", "a1", history.Accepted))
	refused := newTurn("a", 0, 4, 1, 2, 5, newWrite(3, 4, "", "a1", history.Rejected))
	slots := map[string][]string{"x": {"red", "green", "blue"}}
	using := func(t *history.Turn, slots ...string) *history.Turn {
		t.Slots = slots
		return t
	}
	did := func(process string, done, noted, known int64) *history.Turn {
		return &history.Turn{Process: process, Work: "w", Done: done, Noted: noted, Known: known}
	}
	register := func(entries ...entry) map[string][]entry { return map[string][]entry{"x": entries} }
	for _, c := range []struct {
		name   string
		broken []string
		want   int
	}{
		{"one after the other", holding(newTurn("a", 0, 1, 1, 2, 5), newTurn("b", 0, 2, 3, 6, 8)), 0},
		{"two Exclusive holds", holding(newTurn("a", 0, 1, 1, 2, 5), newTurn("b", 0, 2, 3, 4, 8)), 1},
		{"Shared ones together", holding(newTurn("a", 1, 1, 1, 2, 5), newTurn("b", 2, 2, 3, 4, 8)), 0},
		{"Shared ones beyond the capacity", holding(newTurn("a", 2, 1, 1, 2, 5), newTurn("b", 2, 2, 3, 4, 8)), 1},
		{"a removed hold", holding(gone), 1},
		{"a hold that had ended", holding(until(gone, 4)), 0},

		{"two in two slots", checkNoOverlap(withSlots([]*history.Turn{using(newTurn("a", 1, 1, 1, 2, 5), "red"), using(newTurn("b", 1, 2, 3, 4, 8), "blue")}), capacity), 0},
		{"two in one slot", checkNoOverlap(withSlots([]*history.Turn{using(newTurn("a", 1, 1, 1, 2, 5), "red"), using(newTurn("b", 1, 2, 3, 4, 8), "red")}), capacity), 1},
		{"a slot for each permit", checkSlots([]*history.Turn{using(newTurn("a", 2, 1, 1, 2, 5), "red", "blue")}, slots), 0},
		{"too few slots", checkSlots([]*history.Turn{using(newTurn("a", 0, 1, 1, 2, 5), "red", "blue")}, slots), 1},

		{"one with two locks, and one with another", checkNoOverlap(turnsByLock([]*history.Turn{withLock("x,y", newTurn("a", 0, 1, 1, 2, 5)), withLock("z", newTurn("b", 0, 2, 3, 4, 8))}, nil), capacity), 0},
		{"one with two locks, and one with one of them", checkNoOverlap(turnsByLock([]*history.Turn{withLock("x,y", newTurn("a", 0, 1, 1, 2, 5)), withLock("y", newTurn("b", 0, 2, 3, 4, 8))}, nil), capacity), 1},

		{"work that is done once", checkRunOnce([]*history.Turn{did("a", 3, 4, 0), did("b", 0, 0, 4)}), 0},
		{"work that is repeated after an unknown outcome", checkRunOnce([]*history.Turn{did("a", 3, 0, 0), did("b", 5, 6, 0)}), 0},
		{"work that is done twice", checkRunOnce([]*history.Turn{did("a", 3, 4, 0), did("b", 5, 6, 0)}), 1},
		{"work that was never done", checkRunOnce([]*history.Turn{did("a", 3, 4, 0), did("b", 0, 0, 2)}), 1},

		{"a write that is kept", checkRegister([]*history.Turn{written}, register(entry{4, "a1"})), 0},
		{"a write that is lost", checkRegister([]*history.Turn{written}, register()), 1},
		{"concurrent writes", checkRegister([]*history.Turn{written}, register(entry{4, "b1"}, entry{4, "a1"})), 1},
		{"a rejected write that is kept", checkRegister([]*history.Turn{refused}, register(entry{4, "a1"})), 1},
		{"a token that falls", checkRegister(nil, register(entry{4, "a1"}, entry{3, "b1"})), 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			if len(c.broken) != c.want {
				t.Errorf("found %q, want %d", c.broken, c.want)
			}
		})
	}
}
