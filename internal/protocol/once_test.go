package protocol_test

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A repeated record does not evict other work, which would then run again.
func TestRemember_Repeated(t *testing.T) {
	s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 2}}
	s = s.Remember("a").Remember("b").Remember("b")
	if !s.HasDone("a") {
		t.Errorf("the lock remembers %v", s.Status.Done)
	}
	s.Spec.Remember = 0
	s = s.Remember("c")
	if !s.HasDone("a") {
		t.Errorf("without spec.remember, the records became %v", s.Status.Done)
	}
}

// A missing record proves nothing about a time that full records no longer reach.
func TestMayHaveDropped_ScheduledTimes(t *testing.T) {
	for name, c := range map[string]struct {
		done      []string
		scheduled int64
		want      bool
	}{
		"no records":                     {scheduled: 100},
		"room for another":               {done: []string{"a@200"}, scheduled: 100},
		"full of named work":             {done: []string{"v1", "v2", "a@200"}, scheduled: 100},
		"before the oldest":              {done: []string{"a@200", "a@300"}, scheduled: 100, want: true},
		"another CronJob's at that time": {done: []string{"b@200", "a@300"}, scheduled: 200, want: true},
		"another CronJob's old rerun":    {done: []string{"b@100", "a@300"}, scheduled: 200, want: true},
		"only another CronJob's":         {done: []string{"b@100", "b@300"}, scheduled: 200, want: true},
		"after the oldest":               {done: []string{"a@200", "a@300"}, scheduled: 250},
		"displaced by an older rerun":    {done: []string{"a@300", "a@100"}, scheduled: 200, want: true},
	} {
		s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 2}, Status: v1alpha1.DistLockStatus{Done: c.done}}
		if got := s.MayHaveDropped(fmt.Sprint("a@", c.scheduled)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// Only a request that can do the work defers a duplicate, and pods that are already running are stopped.
func TestDecide_DuplicateWork(t *testing.T) {
	type requests = []protocol.Request
	spec := semaphore(2)
	a, b := requestAt(bound(shared("a", 1)), 1, 1), requestAt(bound(shared("b", 1)), 2, 2)
	a.Once = "work"
	b.Once = "work"
	ineligible, deferred := a, a
	ineligible.Ineligible = true
	deferred.Deferred = protocol.MemberLost
	for name, c := range map[string]struct {
		waiting requests
		want    string
	}{
		"both can run":        {requests{a, b}, "a~100"},
		"first is ineligible": {requests{ineligible, b}, "b~100"},
		"first is deferred":   {requests{deferred, b}, "b~100"},
		"both are running":    {requests{running(a), running(b)}, "a~100! b~100!"},
		"running, timed out":  {waiting: requests{running(a), timedOut(running(b))}, want: "a~100! b~100!"},
	} {
		_, e := protocol.Decide(newServer(100, spec).read(), protocol.Observed{Requests: c.waiting}, noon)
		if got := show(v1alpha1.DistLockStatus{Holders: e.Granted}); got != c.want {
			t.Errorf("%s: granted %s, want %s", name, got, c.want)
		}
	}
}

// The schema accepts an empty record. It must not skip every request that names no work.
func TestHasDone_EmptyRecord(t *testing.T) {
	s := protocol.State{Status: v1alpha1.DistLockStatus{Done: []string{""}}}
	if s.HasDone("") {
		t.Error("a request without run-once work is already done")
	}
}

// Run-once work is Exclusive only by default. A Job that asks for Shared does not wait for the other holders.
func TestJobRequest_SharedRunOnce(t *testing.T) {
	annotations := map[string]string{v1alpha1.OnceAnnotation: "work", v1alpha1.ModeAnnotation: string(v1alpha1.Shared)}
	s := lockWith(semaphore(2), holdOf(protocol.Request{Waiter: shared("reader", 1)}))
	r := protocol.JobRequest(s.Spec, &metav1.ObjectMeta{Name: "job", Annotations: annotations})
	if _, err := s.Grant(r.Waiter, noon); err != nil {
		t.Errorf("the Job has to wait: %v", err)
	}
}

// A rerun records an earlier time after later ones. The lock still drops the earliest time first, but never the new record, and
// knows which times it may have dropped.
func TestRemember_RerunsOutOfOrder(t *testing.T) {
	for name, days := range map[string][]int64{
		"within the records": {1, 3, 4, 2, 5, 6},
		"before all records": {3, 4, 5, 1, 2},
		"in order":           {1, 2, 3, 4, 5},
	} {
		s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 3}}
		for i, day := range days {
			s = s.Remember(fmt.Sprint("bill@", day))
			if !s.HasDone(fmt.Sprint("bill@", day)) || len(s.Status.Done) != min(i+1, 3) {
				t.Errorf("%s: after day %d, the records are %v", name, day, s.Status.Done)
			}
			for _, done := range days[:i] {
				if !s.HasDone(fmt.Sprint("bill@", done)) && !s.MayHaveDropped(fmt.Sprint("bill@", done)) {
					t.Errorf("%s: with the records %v, day %d looks as if it had not succeeded", name, s.Status.Done, done)
				}
			}
		}
	}
}

// Another CronJob's record is dropped in its turn, however early its time. An import relies on that order.
func TestRemember_OtherWorkKeepsItsTurn(t *testing.T) {
	s := protocol.State{Spec: v1alpha1.DistLockSpec{Remember: 3}}
	for _, work := range []string{"hourly@200", "hourly@300", "monthly@100", "hourly@400", "hourly@500"} {
		s = s.Remember(work)
	}
	if !s.HasDone("monthly@100") {
		t.Errorf("the records are %v", s.Status.Done)
	}
}

// A lock without spec.remember has had no record to drop.
func TestMayHaveDropped_WithoutRemember(t *testing.T) {
	if (protocol.State{}).MayHaveDropped("a@100") {
		t.Error("the lock may have dropped a record")
	}
}
