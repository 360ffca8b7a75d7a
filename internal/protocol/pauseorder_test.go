package protocol_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// pauseRequest returns the request of the pause of the lock a with an ID.
func pauseRequest(id string) protocol.Request {
	claim := protocol.PauseClaim(types.NamespacedName{Name: "a"}, id, "maintenance")
	claim.UID = types.UID(id)
	claim.CreationTimestamp = metav1.NewTime(noon)
	return protocol.ClaimRequest(v1alpha1.DistLockSpec{}, claim)
}

// pausedLock returns a lock that the pause fix holds.
func pausedLock(spec v1alpha1.DistLockSpec) protocol.State {
	return lockWith(spec, holdOf(pauseRequest("fix")))
}

// jobNaming returns a waiting Job for the lock a that was created some seconds after noon. pause is an ID, or empty.
func jobNaming(pause, name string, second int) protocol.GroupMember {
	job := &metav1.ObjectMeta{
		Name: name, UID: types.UID(name), CreationTimestamp: metav1.NewTime(noon.Add(time.Duration(second) * time.Second)),
		Annotations: map[string]string{v1alpha1.LockAnnotation: "a"},
	}
	if pause != "" {
		job.Annotations[v1alpha1.DuringPauseAnnotation] = pause
	}
	return protocol.GroupMember{Object: job, Request: request.FromJob(job), JobState: protocol.JobState{Stopped: true}}
}

func grantedNames(e protocol.Effects) (names []string) {
	for _, h := range e.Granted {
		names = append(names, h.Ref.Name)
	}
	return names
}

func storedNames(s protocol.State) string {
	var names []string
	for _, w := range s.Status.Queue {
		names = append(names, protocol.PauseID("a", w.Ref.Name))
	}
	return strings.Join(names, " ")
}

// randomJobs returns up to five Jobs, and those of them that name the pause fix.
func randomJobs(random *rand.Rand, spec v1alpha1.DistLockSpec) (all, passing protocol.Observed) {
	all.Groups = make([][]protocol.GroupMember, 1)
	passing.Groups = make([][]protocol.GroupMember, 1)
	for i := range 1 + random.IntN(5) {
		pause := []string{"", "other", "fix", "fix"}[random.IntN(4)]
		job := jobNaming(pause, fmt.Sprint("j", i), i)
		r := requestOf(job)
		mode := []*v1alpha1.Mode{nil, nil, new(v1alpha1.Exclusive), new(v1alpha1.Shared)}[random.IntN(4)]
		r.Waiter = protocol.NewWaiter(spec, r.Owner, mode, new(1+random.Int32N(2)), nil, r.Ref)
		r.Ahead = time.Duration(random.IntN(2)) * time.Minute
		r.Once = []string{"", "", "x", "y"}[random.IntN(4)]
		r.TimedOut = random.IntN(6) == 0
		// A passing Job would inherit the position of a blocked one that it supersedes, which the other lock does not have.
		wouldInherit := pause == "fix" && len(all.Groups[0]) > len(passing.Groups[0])
		isInGroup := random.IntN(3) == 0 && !wouldInherit
		join := func(o *protocol.Observed) {
			o.Requests = append(o.Requests, r)
			if isInGroup {
				o.Groups[0] = append(o.Groups[0], job)
			}
		}
		join(&all)
		if pause == "fix" {
			join(&passing)
		}
	}
	return all, passing
}

// The Jobs that name a pause get the same grants as on a lock without that pause and the waiters that it blocks.
func TestDecide_AsIfThereWereNoPause(t *testing.T) {
	specs := []v1alpha1.DistLockSpec{{Remember: 5}, {Remember: 5, Capacity: new(int32(3))}, {Remember: 5, Slots: []string{"x", "y", "z"}}}
	reached := map[string]bool{}
	for seed := range uint64(5000) {
		random := rand.New(rand.NewPCG(seed, 0))
		spec := specs[random.IntN(len(specs))]
		all, passing := randomJobs(random, spec)
		_, paused := protocol.Decide(pausedLock(spec), all, noon)
		_, free := protocol.Decide(lockWith(spec), passing, noon)
		if got, want := grantedNames(paused), grantedNames(free); !slices.Equal(got, want) {
			t.Fatalf("seed %d: granted %v during the pause, and %v without it", seed, got, want)
		}
		for what, applies := range map[string]bool{
			"several grants":     len(paused.Granted) > 1,
			"a deferred waiter":  len(paused.Granted) > 0 && len(paused.Deferred) > len(free.Deferred),
			"a passing Job left": len(free.GaveUp) > 0,
			"a split group":      len(paused.Supersessions) > 1 && len(free.Supersessions[0].Waiters) > 0,
		} {
			reached[what] = reached[what] || applies
		}
	}
	for what, wasReached := range reached {
		if !wasReached {
			t.Errorf("no seed has %s", what)
		}
	}
}

// The stored queue has a Job ahead of the earlier waiter exactly while its pause exists, whatever was stored before.
func TestPauseOrder_StoredQueue(t *testing.T) {
	var mutex v1alpha1.DistLockSpec
	fix, restore := pauseRequest("fix"), pauseRequest("restore")
	earlier, hotfix := requestOf(jobNaming("", "earlier", 0)), requestOf(jobNaming("fix", "hotfix", 1))
	holder := holdOf(requestOf(jobNaming("", "holder", -1)))
	for name, c := range map[string]struct {
		holds          []v1alpha1.Hold
		stored, pauses []protocol.Request
		want           string
	}{
		"holding":          {holds: []v1alpha1.Hold{holder, holdOf(fix)}, pauses: []protocol.Request{fix}, want: "hotfix earlier"},
		"waiting":          {holds: []v1alpha1.Hold{holder}, stored: []protocol.Request{fix}, pauses: []protocol.Request{fix}, want: "fix hotfix earlier"},
		"not stored yet":   {holds: []v1alpha1.Hold{holder}, pauses: []protocol.Request{fix}, want: "fix hotfix earlier"},
		"ended but stored": {holds: []v1alpha1.Hold{holder}, stored: []protocol.Request{fix, hotfix, earlier}, want: "earlier hotfix"},
		"only another":     {holds: []v1alpha1.Hold{holder}, pauses: []protocol.Request{restore}, want: "restore earlier hotfix"},
		"also another":     {holds: []v1alpha1.Hold{holdOf(fix)}, pauses: []protocol.Request{fix, restore}, want: "restore hotfix earlier"},
	} {
		s := lockWith(mutex, c.holds...)
		for _, r := range c.stored {
			s.Status.Queue = append(s.Status.Queue, r.Waiter)
		}
		next, _ := protocol.Decide(s, protocol.Observed{Requests: append(c.pauses, earlier, hotfix)}, noon)
		if got := storedNames(next); got != c.want {
			t.Errorf("%s: the stored queue is %q, want %q", name, got, c.want)
		}
	}
}

// A Job that names the pause does not overtake pods that are running without a hold, although the pause blocks their Job.
func TestPauseOrder_BehindPodsWithoutHold(t *testing.T) {
	running := requestOf(jobNaming("", "running", 1))
	running.Running = true
	requests := []protocol.Request{requestOf(jobNaming("fix", "hotfix", 0)), running}
	next, e := protocol.Decide(pausedLock(v1alpha1.DistLockSpec{}), protocol.Observed{Requests: requests}, noon)
	if len(e.Granted) > 0 || storedNames(next) != "running hotfix" {
		t.Errorf("granted %v, and stored the queue %q", grantedNames(e), storedNames(next))
	}
}

// A Job is spared only by a newer one that is waiting, and that its pause blocks. Spared Jobs still supersede each other.
func TestSplitGroup_Table(t *testing.T) {
	order := protocol.State{}.PauseOrder([]protocol.Request{pauseRequest("fix"), pauseRequest("restore")})
	waiting := protocol.JobState{Stopped: true}
	for name, c := range map[string]struct {
		pauses []string // of each Job, from the oldest
		newest protocol.JobState
		want   string
	}{
		"no pause named":       {pauses: []string{"", ""}, newest: waiting, want: "[[0 1]]"},
		"blocked newer Job":    {pauses: []string{"fix", ""}, newest: waiting, want: "[[1] [0]]"},
		"passing newer Job":    {pauses: []string{"", "fix", "fix"}, newest: waiting, want: "[[0 1 2]]"},
		"missing pause":        {pauses: []string{"typo", ""}, newest: waiting, want: "[[0 1]]"},
		"two spared Jobs":      {pauses: []string{"fix", "", "fix", ""}, newest: waiting, want: "[[1 3] [0 2]]"},
		"two pauses":           {pauses: []string{"fix", "restore", ""}, newest: waiting, want: "[[2] [1] [0]]"},
		"running newer Job":    {pauses: []string{"fix", ""}, want: "[[0 1]]"},
		"ended newer Job":      {pauses: []string{"fix", ""}, newest: protocol.JobState{Stopped: true, Decided: true}, want: "[[0 1]]"},
		"held-back newest Job": {pauses: []string{"", "", ""}, newest: protocol.JobState{Stopped: true, HeldBack: true}, want: "[[0 1]]"},
	} {
		var group []protocol.GroupMember
		for i, pause := range c.pauses {
			group = append(group, jobNaming(pause, fmt.Sprint(i), i))
		}
		group[len(group)-1].JobState = c.newest
		slices.Reverse(group)
		var got [][]string
		for _, part := range order.SplitGroup(group) {
			var names []string
			for _, m := range part {
				names = append(names, m.GetName())
			}
			got = append(got, names)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

// The order lists each pause once. A pause that holds the lock counts even if its request was not read.
func TestPauseOrder_ListsEachPause(t *testing.T) {
	fix, restore := pauseRequest("fix"), pauseRequest("restore")
	s := pausedLock(v1alpha1.DistLockSpec{})
	s.Status.Queue = []v1alpha1.Waiter{restore.Waiter, requestOf(jobNaming("", "waiter", 0)).Waiter}
	for name, order := range map[string]protocol.PauseOrder{
		"from the requests": s.PauseOrder([]protocol.Request{restore, fix}),
		"from the status":   s.StoredPauseOrder(),
	} {
		if want := []string{fix.Ref.Name, restore.Ref.Name}; !slices.Equal(order.Pauses, want) {
			t.Errorf("%s: got %v, want %v", name, order.Pauses, want)
		}
	}
}

// A claim that has only the name of a pause keeps its position.
func TestPauseOrder_ClaimNamedLikePause(t *testing.T) {
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Name: protocol.PauseName("a", "late"), CreationTimestamp: metav1.NewTime(noon.Add(time.Minute))}}
	requests := []protocol.Request{requestOf(jobNaming("", "earlier", 0)), protocol.ClaimRequest(v1alpha1.DistLockSpec{}, claim)}
	_, e := protocol.Decide(lockWith(v1alpha1.DistLockSpec{}), protocol.Observed{Requests: requests}, noon)
	if got := grantedNames(e); !slices.Equal(got, []string{"earlier"}) {
		t.Errorf("granted %v", got)
	}
}
