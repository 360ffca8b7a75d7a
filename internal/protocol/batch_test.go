package protocol_test

import (
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var jobHold = v1alpha1.Hold{Owner: "job", Mode: v1alpha1.Shared, Ref: protocol.JobRef("a", "x")}

// Only a large lock collects handovers, for a time that grows with its holds.
func TestBatchInterval_Size(t *testing.T) {
	for holds, want := range map[int]time.Duration{31: 0, 32: 320 * time.Millisecond, 100: time.Second, 256: 2 * time.Second} {
		if got := protocol.BatchInterval(v1alpha1.DistLockSpec{}, slices.Repeat([]v1alpha1.Hold{jobHold}, holds), nil); got != want {
			t.Errorf("%d holds: got %s, want %s", holds, got, want)
		}
	}
}

// The leader waits for one interval. A follower waits while the leader is granting, up to a bound.
func TestBatchLeft_Table(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		interval            time.Duration
		conflicted          bool
		elapsed, sinceGrant time.Duration
		leader, follower    time.Duration
	}{
		"no batch":           {},
		"begun":              {interval: second, leader: second, follower: 2 * second},
		"half over":          {interval: 2 * second, elapsed: second, sinceGrant: second, leader: second, follower: 3 * second},
		"conflict":           {interval: second, conflicted: true, follower: 2 * second},
		"leader is granting": {interval: second, elapsed: 10 * second, sinceGrant: second, follower: second},
		"leader has stopped": {interval: second, elapsed: 10 * second, sinceGrant: 2 * second},
		"follower's bound":   {interval: second, elapsed: 15 * second},
	} {
		granted := v1alpha1.DistLockStatus{FencingToken: 1, LastGranted: jobHold.Owner, Holders: []v1alpha1.Hold{jobHold}}
		turnover := protocol.Turnover{}.Observe(granted, lullNow.Add(-c.sinceGrant))
		batch := protocol.Batch{Began: lullNow.Add(-c.elapsed), Interval: c.interval, Conflicted: c.conflicted}
		leader := batch.Left(lullNow)
		follower := batch.LeftForLeader(lullNow, turnover)
		if leader != c.leader || follower != c.follower {
			t.Errorf("%s: got %s and %s, want %s and %s", name, leader, follower, c.leader, c.follower)
		}
	}
}
