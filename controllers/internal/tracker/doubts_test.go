package tracker

import (
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
)

// A conflict of a write from the live version does not restore the trust in the cached one, and does not yet doubt its own.
func TestDoubt_SurvivesLaterContradiction(t *testing.T) {
	seen := New(clocktesting.NewFakePassiveClock(time.Now()))
	seen.Doubt("claim", 1)
	seen.Contradict("claim", 2)
	if cached, live := seen.IsDoubted("claim", 1), seen.IsDoubted("claim", 2); !cached || live {
		t.Errorf("doubts the cached version: %t, and the live one: %t", cached, live)
	}
}

// A cached version is doubted once it has been contradicted for a second. That spares a healthy replica the live reads.
func TestContradict_DoubtsAfterOrdinaryLag(t *testing.T) {
	type step struct {
		after   time.Duration
		version int64
	}
	for name, c := range map[string]struct {
		steps   []step
		doubted int64 // the latest version
	}{
		"once":                         {steps: []step{{version: 5}}},
		"twice within a second":        {steps: []step{{version: 5}, {after: 999 * time.Millisecond, version: 5}}},
		"again after a second":         {steps: []step{{version: 5}, {after: time.Second, version: 5}}, doubted: 5},
		"repeatedly for a second":      {steps: []step{{version: 5}, {after: 600 * time.Millisecond, version: 5}, {after: 600 * time.Millisecond, version: 5}}, doubted: 5},
		"a later version":              {steps: []step{{version: 5}, {after: time.Minute, version: 6}}},
		"an earlier version":           {steps: []step{{version: 5}, {after: time.Second, version: 4}}, doubted: 5},
		"a later version for a second": {steps: []step{{version: 5}, {version: 6}, {after: time.Second, version: 6}}, doubted: 6},
	} {
		clock := clocktesting.NewFakeClock(time.Now())
		seen := New(clock)
		for _, s := range c.steps {
			clock.Step(s.after)
			seen.Contradict("claim", s.version)
		}
		for version := range int64(8) {
			want := c.doubted > 0 && version <= c.doubted
			if got := seen.IsDoubted("claim", version); got != want || seen.IsDoubted("other", version) {
				t.Errorf("%s: version %d is doubted: %t, want %t, and only for this object", name, version, got, want)
			}
		}
	}
}

// A doubt outlasts further contradictions, until a live read confirms the version. A new doubt then takes another second.
func TestTrust_EndsDoubt(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	seen := New(clock)
	seen.Doubt("claim", 5)
	for range 2 {
		seen.Contradict("claim", 4)
		clock.Step(time.Minute)
	}
	if !seen.IsDoubted("claim", 5) {
		t.Error("a contradiction of an earlier version has ended the doubt")
	}
	seen.Trust("claim")
	seen.Contradict("claim", 5)
	if seen.IsDoubted("claim", 5) {
		t.Error("the confirmed version is still doubted")
	}
}

// A stalled watch affects many objects at once, so their doubts and deletions are all remembered. The memory is bounded.
func TestDoubts_Memory(t *testing.T) {
	seen := New(clocktesting.NewFakePassiveClock(time.Now()))
	record := func(from, to int) {
		for i := from; i < to; i++ {
			seen.Doubt(types.UID(fmt.Sprint(i)), 1)
			seen.RecordDeletion(types.UID(fmt.Sprint(i)))
		}
	}
	record(0, 4000)
	if !seen.IsDoubted("0", 1) || !seen.IsDeleted("0") || seen.IsDeleted("other") {
		t.Error("one of 4,000 objects is forgotten, or another counts as deleted")
	}
	record(4000, 10_000)
	if seen.IsDoubted("0", 1) || seen.IsDeleted("0") {
		t.Error("the first of 10,000 objects is still remembered")
	}
}
