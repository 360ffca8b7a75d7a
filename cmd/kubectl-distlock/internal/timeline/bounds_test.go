package timeline

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A hold ends with the first conflicting hold that has a later start and a greater token. The timestamps come from several
// clocks, so the random entries have ties, and tokens that are out of order.
func TestEndBeforeNext_MatchesDefinition(t *testing.T) {
	random, now := rand.New(rand.NewPCG(1, 2)), after(20*minute)
	for range 2000 {
		entries := make([]Entry, 8)
		for i := range entries {
			entries[i] = Entry{
				Token: random.Int64N(6), HeldSince: at(random.IntN(6)).Time,
				Mode:  []v1alpha1.Mode{v1alpha1.Exclusive, v1alpha1.Shared}[random.IntN(2)],
				State: []State{Holding, Released, Unknown}[random.IntN(3)],
				Until: []time.Time{{}, at(random.IntN(9)).Time}[random.IntN(2)],
			}
		}
		b := builder{now: now, entries: slices.Clone(entries)}
		b.endBeforeNext()
		for i, e := range entries {
			for _, next := range entries {
				conflicts := e.Mode == v1alpha1.Exclusive || next.Mode == v1alpha1.Exclusive
				follows := next.Token > e.Token && next.HeldSince.After(e.HeldSince)
				if e.Token > 0 && e.State != Holding && conflicts && follows && next.HeldSince.Before(firstNonZero(e.Until, now)) {
					e.Until = next.HeldSince
				}
			}
			if got := b.entries[i].Until; !got.Equal(e.Until) {
				t.Fatalf("entry %d ends at %s, want %s, in %+v", i, got, e.Until, entries)
			}
		}
	}
}

// Holds that follow each other narrow a gap from both ends, in whatever order they were added.
func TestNarrowGaps_UnorderedHolds(t *testing.T) {
	b := builder{now: at(30).Time, entries: []Entry{{State: Gap, HeldSince: at(0).Time, Until: at(20).Time}}}
	for _, start := range []int{2, 18, 0, 17, 1, 19, 10} {
		b.entries = append(b.entries, Entry{State: Released, Mode: v1alpha1.Exclusive, HeldSince: at(start).Time, Until: at(start + 1).Time})
	}
	b.narrowGaps()
	if gap := b.entries[0]; !gap.HeldSince.Equal(at(3).Time) || !gap.Until.Equal(at(17).Time) {
		t.Errorf("the gap lasts from %s to %s", gap.HeldSince, gap.Until)
	}
}

// A pause whose end was not recorded lasts at most until the next hold that is not a Job's. A gap within it remains.
func TestBounds_Pause(t *testing.T) {
	hold := func(holder string, state State, token int64, since, until int) Entry {
		return Entry{Holder: holder, State: state, Mode: v1alpha1.Exclusive, Token: token, HeldSince: at(since).Time, Until: at(until).Time}
	}
	b := builder{now: at(90).Time, entries: []Entry{
		hold("LockClaim/distlock-pause-ledger.a", Unknown, 1, 0, 50), hold("Job/fix", Released, 2, 10, 20), hold("Pod/app", Released, 3, 30, 40),
		hold("LockClaim/distlock-pause-ledger.b", Released, 4, 50, 80), {State: Gap, HeldSince: at(60).Time, Until: at(70).Time},
	}}
	b.endBeforeNext()
	b.narrowGaps()
	if got := b.entries[0].Until; !got.Equal(at(30).Time) {
		t.Errorf("the pause ends at %s", got)
	}
	if got := b.entries[4].Held(b.now); got != 10*minute {
		t.Errorf("the gap lasts for %s", got)
	}
}
