package protocol_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var lullNow = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// renewedAgo returns Shared holds with the default lease, which were renewed at the given times before lullNow.
func renewedAgo(ages ...time.Duration) []v1alpha1.Hold {
	var holds []v1alpha1.Hold
	for i, age := range ages {
		holds = append(holds, v1alpha1.Hold{
			Owner: fmt.Sprint(i), Mode: v1alpha1.Shared, LeaseDurationSeconds: new(int32(15)), RenewTime: metav1.NewMicroTime(lullNow.Add(-age)),
		})
	}
	return holds
}

// The controller pauses only for Shared holders that write to the lock, and longer while their renewals need it.
func TestLullLeft_Table(t *testing.T) {
	const (
		ms                          = time.Millisecond
		write                       = 30 * ms
		renewed, due, late, expired = 4 * time.Second, 5 * time.Second, 8 * time.Second, 15 * time.Second
	)
	mutex := renewedAgo(due)
	mutex[0].Mode = v1alpha1.Exclusive
	job := renewedAgo(due)
	job[0].LeaseDurationSeconds = nil
	for name, c := range map[string]struct {
		holds               []v1alpha1.Hold
		conflicted          bool
		renewed             time.Duration // unless it is zero, how long ago the first holder renewed, during the lull
		took, elapsed, want time.Duration
	}{
		"mutex":                        {holds: mutex, took: write},
		"Job":                          {holds: job, took: write},
		"nothing is due":               {holds: renewedAgo(renewed), took: write, elapsed: 10 * ms, want: 20 * ms},
		"after one very slow write":    {holds: renewedAgo(renewed), took: time.Second, want: protocol.MaxLull},
		"due":                          {holds: renewedAgo(due), took: write, elapsed: 100 * ms, want: 150 * ms},
		"due, slow writes":             {holds: renewedAgo(due), took: 200 * ms, want: 800 * ms},
		"due, and another was stored":  {holds: renewedAgo(due, due), renewed: ms, took: write, elapsed: 100 * ms},
		"due, beside a new grant":      {holds: renewedAgo(due, 90*ms), took: write, elapsed: 100 * ms, want: 150 * ms},
		"crashed":                      {holds: renewedAgo(late), took: write, elapsed: protocol.MaxLull},
		"crashed, beside live holders": {holds: renewedAgo(due, late), renewed: ms, took: write, elapsed: protocol.MaxLull},
		"late, and passed by another":  {holds: renewedAgo(due, late), renewed: ms, took: write, elapsed: 100 * ms, want: 150 * ms},
		"crashed, distant etcd":        {holds: renewedAgo(late), took: 60 * ms, want: protocol.MaxLull},
		"late, slow writes":            {holds: renewedAgo(late), took: 200 * ms, want: 1600 * ms},
		"late, before a punctual one":  {holds: renewedAgo(late, renewed), took: 200 * ms, want: 1600 * ms},
		"late, one very slow write":    {holds: renewedAgo(late), took: time.Second, want: 5 * time.Second},
		"lease has ended":              {holds: renewedAgo(expired), took: write, want: write},
		"late, and being stored":       {holds: renewedAgo(late, late), renewed: 50 * ms, took: write, elapsed: time.Second, want: 200 * ms},
		"crashed, and punctual ones":   {holds: renewedAgo(due, late, late), renewed: 50 * ms, took: write, elapsed: time.Second},
		"the last late one was stored": {holds: renewedAgo(late, due), renewed: 50 * ms, took: write, elapsed: time.Second},
		"late, and none is stored":     {holds: renewedAgo(late, due), took: write, elapsed: time.Second},
		"late, for too long":           {holds: renewedAgo(late, late, due), renewed: 50 * ms, took: write, elapsed: 3 * time.Second},
		"conflict":                     {holds: renewedAgo(due), conflicted: true, took: write},
		"conflict, late":               {holds: renewedAgo(late, late), renewed: ms, conflicted: true, took: write, want: protocol.MaxLull},
		"conflict, crashed":            {holds: renewedAgo(due, late), renewed: ms, conflicted: true, took: write},
	} {
		ages := map[string]time.Duration{}
		for _, h := range c.holds {
			ages[h.Owner] = lullNow.Sub(h.RenewTime.Time)
		}
		ages["0"] = cmp.Or(c.renewed, ages["0"])
		lull := protocol.Lull{Began: lullNow.Add(-c.elapsed), Took: c.took, Holds: c.holds, Conflicted: c.conflicted}
		if got := lull.Left(lullNow, func(owner string) time.Duration { return ages[owner] }); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// After a conflict, a follower leaves a Shared lock alone while another writer keeps granting it.
func TestLullLeftForLeader_Table(t *testing.T) {
	const write = 200 * time.Millisecond
	for name, c := range map[string]struct {
		mode                      v1alpha1.Mode
		conflicted, direct        bool
		elapsed, sinceGrant, want time.Duration
	}{
		"successful write":   {mode: v1alpha1.Shared},
		"mutex":              {mode: v1alpha1.Exclusive, conflicted: true},
		"conflict":           {mode: v1alpha1.Shared, conflicted: true, sinceGrant: time.Hour, want: 4 * write},
		"leader is granting": {mode: v1alpha1.Shared, conflicted: true, elapsed: 2 * time.Second, sinceGrant: write, want: 3 * write},
		"direct grants":      {mode: v1alpha1.Shared, conflicted: true, direct: true, elapsed: 2 * time.Second, sinceGrant: write},
		"leader has stopped": {mode: v1alpha1.Shared, conflicted: true, elapsed: 2 * time.Second, sinceGrant: 4 * write},
	} {
		holds := renewedAgo(0)
		holds[0].Mode = c.mode
		holds[0].Ref = &v1alpha1.ObjectRef{Kind: "LockClaim"}
		if c.direct {
			holds[0].Ref.Kind = "Pod"
		}
		granted := v1alpha1.DistLockStatus{FencingToken: 1, LastGranted: holds[0].Owner, Holders: holds}
		turnover := protocol.Turnover{}.Observe(granted, lullNow.Add(-c.sinceGrant))
		lull := protocol.Lull{Began: lullNow.Add(-c.elapsed), Took: write, Holds: holds, Conflicted: c.conflicted}
		if got := lull.LeftForLeader(lullNow, turnover); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// The holder that has been due longest renews first, and the list breaks ties.
func TestRenewalsAhead_Table(t *testing.T) {
	const second = time.Second
	holds := renewedAgo(6*second, 7*second, 6*second, second, 9*second, 9*second, 9*second)
	holds[4].RevokeTime = new(metav1.NewMicroTime(lullNow))
	holds[5].LeaseDurationSeconds = nil
	holds[6].LeaseDurationSeconds = new(int32(60))
	for owner, want := range map[string]int{"1": 0, "0": 1, "2": 2, "3": 3, "no holder": 0} {
		if got := len(protocol.RenewalsAhead(holds, owner, lullNow)); got != want {
			t.Errorf("%s: got %d, want %d", owner, got, want)
		}
	}
}

// A change to a Job's hold is no renewal, and does not end the lull that a leased holder needs.
func TestLull_BoundHoldIsNoRenewal(t *testing.T) {
	leased := v1alpha1.Hold{Owner: "client", Mode: v1alpha1.Shared, LeaseDurationSeconds: new(int32(60))}
	job := v1alpha1.Hold{Owner: "job", Mode: v1alpha1.Shared}
	ages := map[string]time.Duration{leased.Owner: protocol.RenewalInterval(time.Minute) + time.Second, job.Owner: time.Millisecond}
	unchanged := func(owner string) time.Duration { return ages[owner] }
	lull := protocol.Lull{Began: noon, Took: 100 * time.Millisecond, Holds: []v1alpha1.Hold{leased, job}}
	if lull.Left(noon.Add(protocol.LongestLull(lull.Took)-time.Millisecond), unchanged) == 0 {
		t.Error("the lull has ended before the renewal that is due")
	}
}
