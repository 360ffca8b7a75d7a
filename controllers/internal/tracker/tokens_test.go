package tracker

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// After a restart, each hold and the cooldown get their own age. A greater one would revoke a healthy holder or end the
// cooldown early, and a smaller one would extend the limit.
func TestBackdate_OnlyThatToken(t *testing.T) {
	const observed = time.Minute
	for name, c := range map[string]struct {
		token                       int64
		age, older, newer, cooldown time.Duration
	}{
		"a hold":                     {token: 7, age: time.Hour, older: time.Hour, newer: observed, cooldown: observed},
		"the cooldown":               {token: 9, age: time.Hour, older: observed, newer: observed, cooldown: time.Hour},
		"a hold from the future":     {token: 7, age: -time.Hour, older: observed, newer: observed, cooldown: observed},
		"a cooldown from the future": {token: 9, age: -time.Hour, older: observed, newer: observed, cooldown: observed},
	} {
		seen, clock := newTracker()
		lock := ledger(v1alpha1.Hold{Owner: "older", FencingToken: 7}, v1alpha1.Hold{Owner: "newer", FencingToken: 8})
		lock.Status.FencingToken = 9
		lock.Status.ClosedSeconds = 600
		seen.ObserveLock(lock)
		clock.Step(observed)
		seen.Backdate(lock.UID, c.token, c.age)
		_, older := seen.HoldAge(lock.UID, "older")
		_, newer := seen.HoldAge(lock.UID, "newer")
		if cooldown := seen.CooldownAge(lock.UID); older != c.older || newer != c.newer || cooldown != c.cooldown {
			t.Errorf("%s: the holds are %s and %s old, and the cooldown %s", name, older, newer, cooldown)
		}
	}
}
