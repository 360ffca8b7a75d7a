package protocol_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// member returns a waiting Job that was created in the given second, and that cancels the older Jobs of its group.
func member(name string, second int64) protocol.GroupMember {
	job := &metav1.ObjectMeta{Name: name, CreationTimestamp: metav1.Unix(second, 0)}
	return protocol.GroupMember{Object: job, Request: request.Request{CancelsRunning: true}, JobState: protocol.JobState{Stopped: true}}
}

func requestOf(m protocol.GroupMember) protocol.Request {
	return protocol.JobRequest(v1alpha1.DistLockSpec{}, m)
}

// A Job that is being deleted never runs, so it must not supersede another.
func TestJobGroup_DeletedJob(t *testing.T) {
	for deleted, want := range map[bool]string{false: "shop/deploy", true: ""} {
		job := &metav1.ObjectMeta{Namespace: "shop", Annotations: map[string]string{v1alpha1.SupersedeAnnotation: "deploy"}}
		job.DeletionTimestamp = valueIf(deleted, &metav1.Time{})
		if got := protocol.JobGroup(job); got != want {
			t.Errorf("deleted is %t: got %q, want %q", deleted, got, want)
		}
	}
}

// A restarted replica first observes each Job at its latest version. A Job that has started, ended or inherited a position
// is still the first of its second. Otherwise, the one that was updated last counts as the newer one.
func TestSupersede_TieAfterRestart(t *testing.T) {
	for name, c := range map[string]struct {
		request request.Request
		state   protocol.JobState
		newest  string
	}{
		"untouched":          {newest: "a"},
		"revoked":            {request: request.Request{Repositioned: true, RevokedToken: 7}, newest: "a"},
		"yielded":            {request: request.Request{Repositioned: true, Since: noon, WaitedSince: noon}, newest: "a"},
		"started":            {state: protocol.JobState{WasGranted: true}, newest: "b"},
		"ended":              {state: protocol.JobState{Decided: true}, newest: "b"},
		"inherited an order": {request: request.Request{InheritedOrder: 5}, newest: "b"},
		"inherited a second": {request: request.Request{Repositioned: true}, newest: "b"},
	} {
		a, b := member("a", 1), member("b", 1)
		a.Request = c.request
		a.JobState = c.state
		a.FirstVersion = 20
		b.FirstVersion = 10
		_, e := protocol.Decide(protocol.State{}, protocol.Observed{Groups: [][]protocol.GroupMember{{a, b}}}, noon)
		if plan := e.Supersessions[0]; plan.Newest.GetName() != c.newest || len(plan.Annotations) != 2 {
			t.Errorf("%s: %s is the newest, and %d sequence numbers are stored", name, plan.Newest.GetName(), len(plan.Annotations))
		}
	}
}

// An older Job is ended only if that can neither discard a result nor leave pods running.
func TestSupersede_OlderJob(t *testing.T) {
	type job = protocol.JobState
	type result struct{ superseded, canceled, blocks bool }
	for name, c := range map[string]struct {
		job                  job
		once                 string
		holds, revoked, tied bool
		want                 result
	}{
		"waiting":                  {job: job{Stopped: true}, want: result{superseded: true}},
		"running":                  {holds: true, want: result{canceled: true}},
		"running without the lock": {want: result{blocks: true}},
		"stopping":                 {job: job{Stopped: true}, holds: true, revoked: true, want: result{canceled: true}},
		"decided":                  {job: job{Stopped: true, Decided: true}, holds: true},
		"run-once work":            {holds: true, once: "work"},
		"order is not stored yet":  {holds: true, tied: true},
	} {
		older, newer := member("a", valueIf(c.tied, int64(1))), member("b", 1)
		older.JobState = c.job
		r := requestOf(older)
		r.Once = c.once
		s := newServer(100, v1alpha1.DistLockSpec{}).read()
		hold := v1alpha1.Hold{Owner: r.Owner, Mode: r.Mode, Ref: r.Ref, RevokeTime: valueIf(c.revoked, &metav1.MicroTime{})}
		s.Status.Holders = valueIf(c.holds, []v1alpha1.Hold{hold})
		observed := protocol.Observed{Requests: []protocol.Request{r, requestOf(newer)}, Groups: [][]protocol.GroupMember{{older, newer}}}
		next, e := protocol.Decide(s, observed, noon)
		plan := e.Supersessions[0]
		got := result{superseded: len(plan.Waiters) > 0, canceled: next.Status.Failing != nil, blocks: plan.Blocked}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// Pods without the lock block the newest Job, also if another Job of the group holds the lock.
func TestSupersede_BlockedByAnyOlderJob(t *testing.T) {
	ungated, holder, newest := member("a", 1), member("b", 2), member("c", 3)
	holder.Stopped = false
	s := newServer(100, v1alpha1.DistLockSpec{}).read()
	s.Status.Holders = []v1alpha1.Hold{{Owner: requestOf(holder).Owner}}
	requests := []protocol.Request{running(requestOf(ungated)), requestOf(holder), requestOf(newest)}
	_, e := protocol.Decide(s, protocol.Observed{Requests: requests, Groups: [][]protocol.GroupMember{{ungated, holder, newest}}}, noon)
	if !e.Supersessions[0].Blocked {
		t.Error("the newest Job may start")
	}
}

// A newest Job that was ended while it waited does not return to the queue.
func TestSupersede_EndedJobInheritsNothing(t *testing.T) {
	older, ended := member("a", 1), member("b", 2)
	observed := protocol.Observed{Requests: []protocol.Request{requestOf(older)}, Groups: [][]protocol.GroupMember{{older, ended}}}
	_, e := protocol.Decide(newServer(100, v1alpha1.DistLockSpec{}).read(), observed, noon)
	if got := effects(e); got != "" {
		t.Errorf("got %s", got)
	}
}

// A running Job is canceled only for a successor that has opted in, and can take its place.
func TestSupersede_SparesRunningJob(t *testing.T) {
	for name, c := range map[string]struct {
		permits                             int32
		waits, ineligible, hasEnded, cancel bool
	}{
		"the successor can run":               {permits: 1, cancel: true},
		"the successor has not opted in":      {permits: 1, waits: true},
		"the successor exceeds the capacity":  {permits: 3},
		"the successor is ineligible":         {permits: 1, ineligible: true},
		"the successor has ended as a waiter": {permits: 1, hasEnded: true},
	} {
		older, newer := member("a", 1), member("b", 2)
		older.Stopped = false
		newer.Request.CancelsRunning = !c.waits
		successor := requestOf(newer)
		successor.Mode = v1alpha1.Shared
		successor.Permits = c.permits
		successor.Ineligible = c.ineligible
		requests := []protocol.Request{requestOf(older)}
		if !c.hasEnded {
			requests = append(requests, successor)
		}
		s := lockWith(semaphore(2), holdOf(requestOf(older)))
		next, _ := protocol.Decide(s, protocol.Observed{Requests: requests, Groups: [][]protocol.GroupMember{{older, newer}}}, noon)
		if canceled := next.Status.Holders[0].RevokeTime != nil; canceled != c.cancel {
			t.Errorf("%s: canceled is %t", name, canceled)
		}
	}
}

// groupRequest returns the request of a Job that cancels the older Jobs of its group.
func groupRequest(name, group string, mode v1alpha1.Mode) protocol.Request {
	r := requestOf(member(name, 1))
	r.Mode = mode
	r.Group = group
	r.CancelsRunning = true
	return r
}

// decideWithHolder returns the effects for a request on a lock that a Job holds.
func decideWithHolder(spec v1alpha1.DistLockSpec, holder, r protocol.Request) protocol.Effects {
	observed := protocol.Observed{Requests: []protocol.Request{r}, Holds: factsOf(holder.Owner, protocol.HoldFacts{Pin: holder.Pin()})}
	_, e := protocol.Decide(lockWith(spec, holdOf(holder)), observed, noon)
	return e
}

// A canceling Job waits only for a holder that it cancels. Nothing would end any other for it, least of all its own hold.
func TestSupersede_AwaitsOnlyPredecessor(t *testing.T) {
	deploy := groupRequest("b", "deploy", v1alpha1.Shared)
	guest := groupRequest("a", "deploy", v1alpha1.Shared)
	guest.Ref = protocol.MarkRef(guest.Ref, false, "billing")
	for name, c := range map[string]struct {
		holder, request protocol.Request
		waits           bool
	}{
		"its predecessor":            {holder: groupRequest("a", "deploy", v1alpha1.Shared), request: deploy, waits: true},
		"itself, before its start":   {holder: deploy, request: deploy},
		"a Job of another group":     {holder: groupRequest("a", "backup", v1alpha1.Shared), request: deploy},
		"a Job in another namespace": {holder: guest, request: deploy},
		"neither has a group":        {holder: groupRequest("a", "", v1alpha1.Shared), request: groupRequest("b", "", v1alpha1.Shared)},
	} {
		e := decideWithHolder(semaphore(2), c.holder, c.request)
		if waits := len(e.AwaitingPredecessor) > 0 || len(e.Waiting) > 0; waits != c.waits {
			t.Errorf("%s holds the lock: waits is %t", name, waits)
		}
	}
}

// A successor stays out of its hub's queue only if the hub could grant it beside its predecessor, which would use up its
// maxHoldSeconds before it can start. Any other successor joins at once, or other clusters would overtake it.
func TestSupersede_JoinsHubQueue(t *testing.T) {
	const reader, writer = v1alpha1.Shared, v1alpha1.Exclusive
	for name, c := range map[string]struct {
		predecessor, successor, onSemaphore v1alpha1.Mode
		joins                               bool
	}{
		"both are Shared":              {predecessor: reader, successor: reader, onSemaphore: reader},
		"the hub can make it Shared":   {predecessor: reader, successor: writer, onSemaphore: reader},
		"the successor is Exclusive":   {predecessor: reader, successor: writer, onSemaphore: writer, joins: true},
		"the predecessor is Exclusive": {predecessor: writer, successor: reader, onSemaphore: reader, joins: true},
	} {
		successor := groupRequest("b", "deploy", c.successor)
		successor.OnSemaphore = &v1alpha1.Waiter{Mode: c.onSemaphore}
		e := decideWithHolder(ofHub, groupRequest("a", "deploy", c.predecessor), successor)
		if joins := len(e.Waiting) > 0; joins != c.joins {
			t.Errorf("%s: joins is %t", name, joins)
		}
	}
}

// A successor whose pods are running without the lock keeps blocking it, even after its timeout.
func TestSupersede_RunningSuccessorBlocksLock(t *testing.T) {
	successor := timedOut(running(groupRequest("b", "deploy", v1alpha1.Shared)))
	e := decideWithHolder(ofHub, groupRequest("a", "deploy", v1alpha1.Shared), successor)
	if got := owners(e.Waiting); got != successor.Owner {
		t.Errorf("the queue is %q, and %q gave up", got, owners(e.GaveUp))
	}
}

// A successor stays ahead of a waiter that came just after its predecessor, both in the decision that ends the
// predecessor and in later ones, which know only the successor's annotations.
func TestSupersede_KeepsInheritedPosition(t *testing.T) {
	older, newer := member("a", 1), member("b", 5)
	predecessor, successor, other := requestOf(older), requestOf(newer), requestOf(member("c", 1))
	predecessor.FirstVersion = 10
	other.FirstVersion = 11
	successor.FirstVersion = 12
	want := successor.Owner + " " + other.Owner
	s := heldBy("holder")
	s.Status.Queue = []v1alpha1.Waiter{predecessor.Waiter, other.Waiter}
	observed := protocol.Observed{Requests: []protocol.Request{predecessor, other, successor}, Groups: [][]protocol.GroupMember{{older, newer}}}
	_, e := protocol.Decide(s, observed, noon)
	if got := owners(e.Waiting); got != want {
		t.Errorf("the queue is %s, want %s", got, want)
	}

	annotations := map[string]string{}
	for _, a := range e.Supersessions[0].Annotations {
		annotations[a.Key] = a.Value
	}
	newer.SetAnnotations(annotations)
	successor = requestOf(newer)
	successor.FirstVersion = 12
	if got := owners(protocol.InOrder(nil, []protocol.Request{other, successor})); got != want {
		t.Errorf("with the annotations %v, the queue is %s, want %s", annotations, got, want)
	}
}

// An older Job that has pods but no hold leaves nothing to revoke. The controller cannot apply a revocation without a Job.
func TestSupersede_OlderJobWithoutHold(t *testing.T) {
	older, newer := member("a", 1), member("b", 2)
	older.JobState = protocol.JobState{}
	observed := protocol.Observed{
		Requests: []protocol.Request{running(requestOf(older)), requestOf(newer)},
		Groups:   [][]protocol.GroupMember{{older, newer}},
	}
	_, e := protocol.Decide(lockWith(v1alpha1.DistLockSpec{}), observed, noon)
	for _, h := range e.Revoked {
		if h.Ref == nil {
			t.Errorf("revoked %+v", h)
		}
	}
}
