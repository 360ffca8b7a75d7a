package tracker

import (
	"testing"
	"time"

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
