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
		if got := (protocol.State{}).BatchInterval(slices.Repeat([]v1alpha1.Hold{jobHold}, holds), nil); got != want {
			t.Errorf("%d holds: got %s, want %s", holds, got, want)
		}
	}
}

// A large lock collects handovers only while all its holders and waiters are Jobs, or claims without a lease, for this one
// lock.
func TestBatchInterval_Kinds(t *testing.T) {
	job := v1alpha1.Waiter{Ref: protocol.JobRef("a", "x")}
	claim := v1alpha1.Waiter{Ref: protocol.ClaimRef("a", "x")}
	guest := v1alpha1.Waiter{Ref: protocol.MarkRef(protocol.JobRef("a", "x"), false, "guest")}
	leased := v1alpha1.Waiter{Ref: claim.Ref, LeaseDurationSeconds: new(int32(15))}
	multiLock := v1alpha1.Waiter{Ref: protocol.MarkRef(protocol.JobRef("a", "x"), true, "")}
	unknown := v1alpha1.Waiter{Ref: &v1alpha1.ObjectRef{APIVersion: "example.com/v1", Kind: "Job"}}
	for name, c := range map[string]struct {
		spec    v1alpha1.DistLockSpec
		holds   []v1alpha1.Hold
		waiters []protocol.Request
		want    bool
	}{
		"Jobs and claims":      {holds: []v1alpha1.Hold{{Ref: claim.Ref}}, waiters: []protocol.Request{{Waiter: job}, {Waiter: claim}}, want: true},
		"other namespace":      {holds: []v1alpha1.Hold{{Ref: guest.Ref}}, waiters: []protocol.Request{{Waiter: guest, Ineligible: true}}, want: true},
		"options":              {waiters: []protocol.Request{{Waiter: job, Ahead: time.Minute, TryLock: true, Once: "w", Group: "g"}}, want: true},
		"leased holder":        {holds: renewedAgo(0)},
		"holder in a session":  {holds: []v1alpha1.Hold{{Ref: &v1alpha1.ObjectRef{Kind: "DistLock"}}}},
		"multi-lock holder":    {holds: []v1alpha1.Hold{{Ref: multiLock.Ref}}},
		"leased waiter":        {waiters: []protocol.Request{{Waiter: leased}}},
		"multi-lock waiter":    {waiters: []protocol.Request{{Waiter: multiLock, MultiLock: true}}},
		"collecting waiter":    {waiters: []protocol.Request{{Waiter: multiLock}}},
		"in a member":          {spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{}}},
		"in a hub":             {waiters: []protocol.Request{{Waiter: claim, FromMember: true}}},
		"unknown kind":         {waiters: []protocol.Request{{Waiter: unknown}}},
		"running without lock": {waiters: []protocol.Request{{Waiter: job, Running: true}}},
	} {
		holds := append(slices.Repeat([]v1alpha1.Hold{jobHold}, 100), c.holds...)
		if got := (protocol.State{Spec: c.spec}).BatchInterval(holds, c.waiters) > 0; got != c.want {
			t.Errorf("%s: collects handovers: %t, want %t", name, got, c.want)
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
