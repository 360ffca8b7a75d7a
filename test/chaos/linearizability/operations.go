package linearizability

import (
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// operations returns the known operations on each lock and register.
//
// A request is ignored if its result is unknown, or its hold ended before the holder learned of it. A hold ends at the
// earliest possible time, so that no correct grant appears to overlap it. A write with an unknown result may take
// effect at any time after its call.
func operations(turns []*history.Turn, capacity map[string]int) map[string][]porcupine.Operation {
	all := map[string][]porcupine.Operation{}
	processes := map[string]int{}
	for _, t := range turns {
		if _, ok := processes[t.Process]; !ok {
			processes[t.Process] = len(processes)
		}
		add := func(object string, operation any, from, to int64) {
			all[object] = append(all[object], porcupine.Operation{ClientId: processes[t.Process], Input: operation, Call: from, Return: to})
		}
		if t.Granted != 0 && t.EarliestEnd() > t.Granted {
			add("lock "+t.Lock, grant{t.Token, t.Permits, capacity[t.Lock], t.Local}, t.Requested, t.Granted)
			add("lock "+t.Lock, end{t.Permits}, t.EarliestEnd(), t.EarliestEnd())
		}
		for _, w := range t.Writes {
			to := w.Returned
			if w.Outcome == history.Unknown {
				to = math.MaxInt64
			}
			add("register "+w.Register, write{t.Token, w.Value, w.Before, w.Outcome}, w.Called, to)
		}
	}
	return all
}

// turnsByLock groups turns by lock. A multi-lock turn appears under each of its locks, with the same token.
func turnsByLock(turns []*history.Turn, slots map[string][]string) (all []*history.Turn) {
	for _, t := range turns {
		if !history.IsMultiLock(t.Lock) {
			all = append(all, t)
			continue
		}
		for i, name := range strings.Split(t.Lock, ",") {
			at := *t
			at.Lock, at.AllLocks = name, t.Lock
			at.Slots = slices.DeleteFunc(slices.Clone(t.Slots), func(slot string) bool { return !slices.Contains(slots[name], slot) })
			if i > 0 {
				at.Writes = nil // they are with the first
			}
			all = append(all, &at)
		}
	}
	return all
}

// withSlots adds a turn for each granted slot, which is checked like an exclusive lock.
func withSlots(turns []*history.Turn) []*history.Turn {
	all := slices.Clone(turns)
	for _, t := range turns {
		for _, slot := range t.Slots {
			at := *t
			at.Lock, at.Permits, at.Writes = history.Slot(t.Lock, slot), 0, nil
			all = append(all, &at)
		}
	}
	return all
}
