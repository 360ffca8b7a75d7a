package tracker

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Only the hold that was seen to end counts as ended. Any other must keep its deleted Job's grace period.
func TestHoldHasEnded_OnlyThatHold(t *testing.T) {
	seen := New(clocktesting.NewFakePassiveClock(time.Now()))
	lock := &v1alpha1.DistLock{}
	lock.UID = "ledger"
	lock.Status.Holders = []v1alpha1.Hold{{Owner: "job/nightly", FencingToken: 7, Ref: &v1alpha1.ObjectRef{UID: "nightly"}}}
	seen.ObserveLock(lock)
	seen.ObserveLock(lock)
	if seen.HoldHasEnded("ledger", "nightly", "7") {
		t.Error("a current hold has ended")
	}
	lock.Status.Holders[0].FencingToken = 8
	seen.ObserveLock(lock)
	for name, c := range map[string]struct {
		lock, job types.UID
		token     string
		want      bool
	}{
		"the hold":      {lock: "ledger", job: "nightly", token: "7", want: true},
		"the next hold": {lock: "ledger", job: "nightly", token: "8"},
		"another Job":   {lock: "ledger", job: "hourly", token: "7"},
		"another lock":  {lock: "orders", job: "nightly", token: "7"},
	} {
		if got := seen.HoldHasEnded(c.lock, c.job, c.token); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
