package tracker

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The claim of a script that has crashed before its first renewal expires too. It would otherwise keep its lock.
func TestRenewalAge_NeverRenewed(t *testing.T) {
	seen, clock := newTracker()
	claim := &v1alpha1.LockClaim{}
	seen.ObserveRenewal(claim)
	clock.Step(time.Hour)
	if got := seen.RenewalAge(claim); got != time.Hour {
		t.Errorf("got %s", got)
	}
}
