package protocol_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The hold of a pause counts toward the limit of holders. The API server would reject every write with one more.
func TestGrantDuringPause_HolderLimit(t *testing.T) {
	s := pausedLock(v1alpha1.DistLockSpec{})
	s.Limits = protocol.Limits{Holders: 3}
	var requests []protocol.Request
	for i := range 3 {
		r := requestOf(jobNaming("fix", fmt.Sprint("j", i), i))
		r.Mode = v1alpha1.Shared
		requests = append(requests, r)
	}
	_, e := protocol.Decide(s, protocol.Observed{Requests: requests}, noon)
	if got := grantedNames(e); !slices.Equal(got, []string{"j0", "j1"}) {
		t.Errorf("granted %v, want the two Jobs that fit beside the pause", got)
	}
}

// A grant during a pause keeps the pause's reason, which is all that a user without access to its claim sees.
func TestGrantDuringPause_KeepsAttribution(t *testing.T) {
	pause, want := pauseRequest("fix").Owner, v1alpha1.Attribution{Reason: "release freeze"}
	s := pausedLock(v1alpha1.DistLockSpec{}).Attribute(map[string]v1alpha1.Attribution{pause: want})
	next, e := protocol.Decide(s, protocol.Observed{Requests: []protocol.Request{requestOf(jobNaming("fix", "hotfix", 0))}}, noon)
	if got := protocol.AttributionIn(next.Status, pause); len(e.Granted) != 1 || got != want {
		t.Errorf("granted %v, and the pause has the attribution %+v", grantedNames(e), got)
	}
}

// A Job is not granted the lock in the write that grants it to its pause, because both would have one token. It does not give up
// for that reason.
func TestGrantDuringPause_NeedsOwnToken(t *testing.T) {
	hotfix := requestOf(jobNaming("fix", "hotfix", 0))
	hotfix.TimedOut = true
	_, e := protocol.Decide(lockWith(v1alpha1.DistLockSpec{}), protocol.Observed{Requests: []protocol.Request{pauseRequest("fix"), hotfix}}, noon)
	if len(e.Granted) != 1 || len(e.Waiting) != 1 {
		t.Errorf("granted %v, and %d requests are waiting", grantedNames(e), len(e.Waiting))
	}
}

// Only the Exclusive hold of a pause is left out, and only for a Job that names it, or in a summary beside another hold.
func TestSeenBy_LeavesOutOnlyNamedPause(t *testing.T) {
	pause, job := holdOf(pauseRequest("fix")), holdOf(requestOf(jobNaming("fix", "holder", 0)))
	sharedClaim := pause
	sharedClaim.Mode = v1alpha1.Shared
	for name, c := range map[string]struct {
		holds           []v1alpha1.Hold
		named           string
		seen, displayed int
	}{
		"named pause":               {holds: []v1alpha1.Hold{pause}, named: "fix", seen: 0, displayed: 1},
		"another pause":             {holds: []v1alpha1.Hold{job, pause}, named: "restore", seen: 2, displayed: 1},
		"Shared claim of that name": {holds: []v1alpha1.Hold{job, sharedClaim}, named: "fix", seen: 2, displayed: 2},
	} {
		s := lockWith(v1alpha1.DistLockSpec{}, c.holds...)
		seen := s.SeenBy(requestOf(jobNaming(c.named, "waiter", 1))).Status.Holders
		if displayed := protocol.DisplayedHolds(s.Status); len(seen) != c.seen || len(displayed) != c.displayed {
			t.Errorf("%s: the Job sees %d holds, and a summary has %d", name, len(seen), len(displayed))
		}
	}
}

// Beside a pause, the servers of tests accept only the later hold of a Job, with its own slots, as the API server does.
func TestValidate_TokenAndSlotsBesidePause(t *testing.T) {
	spec := v1alpha1.DistLockSpec{Slots: []string{"x", "y"}}
	pause := holdOf(pauseRequest("fix"))
	for name, c := range map[string]struct {
		edit  func(*v1alpha1.Hold)
		slots []string // the owner of each slot
		want  error
	}{
		"a Shared Job":           {slots: []string{"job"}},
		"an Exclusive Job":       {edit: func(h *v1alpha1.Hold) { h.Mode = v1alpha1.Exclusive }, slots: []string{"job", "job"}},
		"a lease":                {edit: func(h *v1alpha1.Hold) { h.LeaseDurationSeconds = new(int32(15)) }, want: protocol.ErrNotExclusive},
		"the pause's token":      {edit: func(h *v1alpha1.Hold) { h.FencingToken = pause.FencingToken }, want: protocol.ErrNotExclusive},
		"no slot":                {want: protocol.ErrSlots},
		"the pause keeps a slot": {slots: []string{"job", pause.Owner}, want: protocol.ErrSlots},
	} {
		h := v1alpha1.Hold{Owner: "job", Ref: protocol.JobRef("job", "job"), Mode: v1alpha1.Shared, Permits: 1, FencingToken: 8}
		if c.edit != nil {
			c.edit(&h)
		}
		after := v1alpha1.DistLockStatus{FencingToken: 8, Holders: []v1alpha1.Hold{h, pause}}
		for i, owner := range c.slots {
			after.Slots = append(after.Slots, v1alpha1.HeldSlot{Name: spec.Slots[i], Owner: owner})
		}
		if err := protocol.Validate(spec, pausedLock(spec).Status, after); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
	alone := pausedLock(spec).Status
	alone.Slots = []v1alpha1.HeldSlot{{Name: "x", Owner: pause.Owner}, {Name: "y", Owner: pause.Owner}}
	if err := protocol.Validate(spec, alone, alone); err != nil {
		t.Errorf("a pause alone cannot keep its slots: %v", err)
	}
}

// A hub lock rejects only a Job that names a pause, and blames that annotation. Its pods must still block the lock.
func TestCheckEligible_DuringPauseAtHub(t *testing.T) {
	s := protocol.State{Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}}}
	naming := requestOf(jobNaming("fix", "hotfix", 0))
	if !slices.Contains(s.AnnotationsAtFault(naming, ""), v1alpha1.DuringPauseAnnotation) {
		t.Errorf("the annotations at fault are %v", s.AnnotationsAtFault(naming, ""))
	}
	naming.Running = true
	for _, r := range []protocol.Request{naming, requestOf(jobNaming("", "plain", 0))} {
		if err := s.CheckEligible(r, ""); err != nil {
			t.Errorf("%s: %v", r.Ref.Name, err)
		}
	}
}

// A holder beside a pause blocks another pause and a Job that names its pause, but no waiter that the pause blocks anyway.
func TestHoldsBlockWaiter_DuringPause(t *testing.T) {
	s := lockWith(v1alpha1.DistLockSpec{}, holdOf(requestOf(jobNaming("fix", "holder", 0))), holdOf(pauseRequest("fix")))
	for name, c := range map[string]struct {
		waiter protocol.Request
		want   bool
	}{
		"another pause": {waiter: pauseRequest("restore"), want: true},
		"a passing Job": {waiter: requestOf(jobNaming("fix", "hotfix", 1)), want: true},
		"a blocked Job": {waiter: requestOf(jobNaming("", "blocked", 1))},
	} {
		if got := s.HoldsBlockWaiter(protocol.Observed{Requests: []protocol.Request{c.waiter}}, nil); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
