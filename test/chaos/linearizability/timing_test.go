package linearizability

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// In these recordings, times are in seconds, and a revision is the time in milliseconds.
const second = int64(time.Second)

// held returns the versions of a lock that has a hold for a while.
func held(lock string, from, to int64, h v1alpha1.Hold) []invariants.Version {
	granted := &v1alpha1.DistLock{}
	granted.Name = lock
	released := granted.DeepCopy()
	granted.Status.Holders = []v1alpha1.Hold{h}
	granted.ResourceVersion = strconv.FormatInt(1000*from, 10)
	released.ResourceVersion = strconv.FormatInt(1000*to, 10)
	return []invariants.Version{{Object: granted}, {Object: released}}
}

func holdOf(kind, name string, token int64) v1alpha1.Hold {
	return v1alpha1.Hold{Owner: name, FencingToken: token, Ref: &v1alpha1.ObjectRef{Kind: kind, Name: name}}
}

// recorded returns the timeline of a minute in which no tick succeeds during the stall.
func recorded(versions []invariants.Version, stall period) *timeline {
	var ticks []tick
	for at := int64(0); at < 60*second; at += int64(tickInterval) {
		if at <= stall.from*second || at >= stall.to*second {
			ticks = append(ticks, tick{period{at, at + 1}, time.Duration(at).Milliseconds()})
		}
	}
	return newTimeline(versions, ticks)
}

// granted returns a turn that holds its lock for a second.
func granted(name, lock string, requested, at, token int64) *history.Turn {
	return &history.Turn{Name: name, Lock: lock, Requested: requested * second, Granted: at * second, ReleaseStarted: (at + 1) * second, Token: token}
}

// Only a wait during which no other request has a stored hold counts as a lost wakeup.
func TestProgress_JudgedByStoredVersions(t *testing.T) {
	refused := &history.Turn{Name: "waiter", Lock: "tape,disk", Requested: 10 * second, Refused: 25 * second}
	late := granted("waiter", "disk", 10, 25, 7)
	unlogged := held("disk", 9, 16, holdOf("LockClaim", "withdrawn", 1))
	notStarted := held("disk", 17, 40, holdOf("Job", "job1", 2))
	predecessor := local(1, granted("predecessor", "disk", 9, 17, 7))
	predecessor.ReleaseStarted = 24 * second
	for name, c := range map[string]struct {
		turns    []*history.Turn
		versions []invariants.Version
		stall    period
		want     int
	}{
		"a hold that no worker logged":       {turns: []*history.Turn{refused}, versions: unlogged},
		"a Job whose process has not begun":  {turns: []*history.Turn{refused}, versions: notStarted},
		"one after the other":                {turns: []*history.Turn{refused}, versions: slices.Concat(unlogged, notStarted)},
		"a stalled machine":                  {turns: []*history.Turn{refused}, stall: period{14, 20}},
		"idle mostly before the phase":       {turns: []*history.Turn{granted("waiter", "disk", 1, 14, 7)}},
		"a local turn behind another":        {turns: []*history.Turn{predecessor, local(1, granted("waiter", "disk", 10, 25, 7))}},
		"never woken":                        {turns: []*history.Turn{refused}, want: 1},
		"not woken by a release":             {turns: []*history.Turn{late}, versions: held("disk", 9, 14, holdOf("Job", "job1", 1)), want: 1},
		"passed by a later request":          {turns: []*history.Turn{late}, versions: held("disk", 16, 18, holdOf("Job", "job1", 1)), want: 1},
		"only another lock is held":          {turns: []*history.Turn{late}, versions: held("tape", 9, 40, holdOf("Job", "job1", 1)), want: 1},
		"told of its grant late":             {turns: []*history.Turn{late}, versions: held("disk", 11, 26, holdOf("Pod", "other", 7)), want: 1},
		"never told that its claim holds it": {turns: []*history.Turn{refused}, versions: held("disk", 11, 26, holdOf("LockClaim", "waiter", 7)), want: 1},
		"a stall that explains too little":   {turns: []*history.Turn{refused}, stall: period{16, 19}, want: 1},
	} {
		if broken := recorded(c.versions, c.stall).checkProgress(c.turns, 5*second); len(broken) != c.want {
			t.Errorf("%s: found %q, want %d", name, broken, c.want)
		}
	}
}

// A phase in which stalls would excuse every wait does not pass as checked.
func TestProgress_TooLittleTimeIsJudged(t *testing.T) {
	for name, c := range map[string]struct {
		timeline *timeline
		want     int
	}{
		"a short stall":           {recorded(nil, period{20, 30}), 0},
		"stalled for most of it":  {recorded(nil, period{12, 35}), 1},
		"stalled throughout":      {recorded(nil, period{5, 50}), 1},
		"writes never recover":    {recorded(nil, period{12, 60}), 1},
		"no write ever succeeded": {newTimeline(nil, nil), 1},
	} {
		if undecided := c.timeline.checkJudgedTime(period{10 * second, 40 * second}); len(undecided) != c.want {
			t.Errorf("%s: found %q, want %d", name, undecided, c.want)
		}
	}
}

// A much later request may go first only for a documented reason.
func TestOrder_LaterRequestGoesFirst(t *testing.T) {
	early, overtaking := granted("early", "x", 10, 25, 2), granted("late", "x", 21, 22, 1)
	yielding := *early
	yielding.AllLocks = "x,y"
	leased := v1alpha1.Hold{LeaseDurationSeconds: new(int32(leaseSeconds))}
	for name, c := range map[string]struct {
		first    *history.Turn
		versions []invariants.Version
		stall    period
		want     int
	}{
		"overtaken":            {first: early, versions: held("y", 12, 14, leased), want: 1},
		"served first":         {first: granted("early", "x", 10, 20, 0)},
		"before the phase":     {first: granted("early", "x", 1, 25, 2)},
		"a multi-lock request": {first: &yielding},
		"an expired hold":      {first: early, versions: held("y", 12, 16, leased)},
		"a stalled machine":    {first: early, stall: period{12, 16}},
	} {
		if broken := recorded(c.versions, c.stall).checkOrder([]*history.Turn{c.first, overtaking}, 5*second); len(broken) != c.want {
			t.Errorf("%s: found %q, want %d", name, broken, c.want)
		}
	}
}

// A recovery lasts for as long as a lock with waiters stays free, until the next fault.
func TestRecovery_FreeLockWithWaiters(t *testing.T) {
	turns := []*history.Turn{granted("a", "x", 1, 50, 2), granted("b", "y", 1, 55, 2)}
	l := recorded(held("y", 1, 50, holdOf("Job", "deleted", 1)), period{})
	got := l.recoveries(turns, []injected{
		{"killed", 1 * second, 10 * second}, {"stalled", 15 * second, 25 * second}, {"frozen", 20 * second, 30 * second},
	})
	if want := map[string]time.Duration{"killed": 5 * time.Second, "frozen": 20 * time.Second}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if broken := checkRecoveryTimes(got); len(broken) != 1 {
		t.Errorf("found %q, want one", broken)
	}
}
