package linearizability

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// These checks supplement the model, and need no search. Each returns a line per violation.

// checkNoOverlap checks that no two processes rely on the same lock at the same time, unless they
// may share it.
func checkNoOverlap(turns []*history.Turn, capacity map[string]int) (broken []string) {
	byLock := map[string][]*history.Turn{}
	for _, t := range turns {
		if t.Granted != 0 && t.EarliestEnd() > t.Granted {
			byLock[t.Lock] = append(byLock[t.Lock], t)
		}
	}
	for name, all := range byLock {
		slices.SortFunc(all, func(a, b *history.Turn) int { return cmp.Compare(a.Granted, b.Granted) })
		var now []*history.Turn
		for _, t := range all {
			now = slices.DeleteFunc(now, func(other *history.Turn) bool { return other.EarliestEnd() <= t.Granted })
			now = append(now, t)
			permits, alone := 0, false
			for _, other := range now {
				permits += other.Permits
				alone = alone || other.Permits == 0
			}
			if alone && len(now) > 1 || capacity[name] > 0 && permits > capacity[name] {
				broken = append(broken, fmt.Sprintf("%s: %s is sure of it beside %d others, with token %d at %d", name, t.Process, len(now)-1, t.Token, t.Granted))
			}
		}
	}
	return broken
}

// checkNoEarlyEnd checks that no hold ends while its holder still considers it valid.
func checkNoEarlyEnd(turns []*history.Turn) (broken []string) {
	for _, t := range turns {
		if t.Gone != 0 && t.Gone < t.Until {
			broken = append(broken, fmt.Sprintf("%s: the hold of %s with token %d was gone at %d, and should have lasted until %d",
				t.Lock, t.Process, t.Token, t.Gone, t.Until))
		}
	}
	return broken
}

// entry is a write that a register has accepted.
type entry struct {
	token int64
	value string
}

// checkRegister checks that a register contains exactly the accepted writes, with nondecreasing tokens.
func checkRegister(turns []*history.Turn, registers map[string][]entry) (broken []string) {
	before := map[string]string{} // the value before each value
	for name, entries := range registers {
		last := entry{}
		for _, e := range entries {
			if before[e.value] = last.value; e.token < last.token {
				broken = append(broken, fmt.Sprintf("%s: %s was written with token %d after token %d", name, e.value, e.token, last.token))
			}
			last = e
		}
	}
	for _, t := range turns {
		for _, w := range t.Writes {
			replaced, there := before[w.Value]
			switch {
			case w.Outcome == history.Accepted && (!there || replaced != w.Before):
				broken = append(broken, fmt.Sprintf("%s: %s was accepted in place of %q; it is there: %t, in place of %q", t.Lock, w.Value, w.Before, there, replaced))
			case w.Outcome == history.Rejected && there:
				broken = append(broken, fmt.Sprintf("%s: %s was refused, and is there", t.Lock, w.Value))
			}
		}
	}
	return broken
}

// checkSlots checks that each holder got one slot per permit, or all slots for an Exclusive hold.
func checkSlots(turns []*history.Turn, slots map[string][]string) (broken []string) {
	for _, t := range turns {
		want := t.Permits
		if want == 0 {
			want = len(slots[t.Lock])
		}
		if slots[t.Lock] != nil && t.Granted != 0 && len(t.Slots) != want {
			broken = append(broken, fmt.Sprintf("%s: %s got the slots %q with token %d, and not %d", t.Lock, t.Process, t.Slots, t.Token, want))
		}
	}
	return broken
}

// checkRunOnce checks that work reported as done was done, and that the lock recorded only one success.
func checkRunOnce(turns []*history.Turn) (broken []string) {
	first, noted := map[string]int64{}, map[string][]string{}
	for _, t := range turns {
		if t.Done != 0 && (first[t.Work] == 0 || t.Done < first[t.Work]) {
			first[t.Work] = t.Done
		}
		if t.Noted != 0 {
			noted[t.Work] = append(noted[t.Work], t.Process)
		}
	}
	for _, t := range turns {
		if t.Known != 0 && (first[t.Work] == 0 || first[t.Work] > t.Known) {
			broken = append(broken, fmt.Sprintf("%s: %s was told that %s is done, and nobody had done it", t.Lock, t.Process, t.Work))
		}
	}
	for work, all := range noted {
		if len(all) > 1 {
			broken = append(broken, fmt.Sprintf("%s has succeeded %d times: %s", work, len(all), all))
		}
	}
	return broken
}

// turnsOfJobs converts the run-once results of Jobs to turns. They have no timestamps, so they are placed after all
// other turns.
func turnsOfJobs(versions []invariants.Version) (turns []*history.Turn) {
	seen := map[types.UID]bool{}
	for _, v := range versions {
		j, ok := v.Object.(*batchv1.Job)
		if !ok || seen[j.UID] || invariants.WorkOf(j) == "" {
			continue
		}
		ending := invariants.EndOf(j)
		if ending == nil || ending.Type != batchv1.JobComplete {
			continue
		}
		seen[j.UID] = true
		t := &history.Turn{Process: j.Name, Lock: j.Annotations[v1alpha1.LockAnnotation], Work: invariants.WorkOf(j)}
		if invariants.GaveUp(ending) {
			t.Known = math.MaxInt64
		} else {
			t.Noted = math.MaxInt64
		}
		turns = append(turns, t)
	}
	return turns
}
