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
