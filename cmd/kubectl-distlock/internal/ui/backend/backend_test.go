package backend

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// storedBoard returns a Backend that shows what is put into it, without an API server.
func storedBoard() *Backend {
	b := &Backend{server: "https://cluster.example.com", namespace: "billing", client: emptyCluster{}, changed: make(chan struct{}), sightings: map[diagnosis.Orphan]sighting{}}
	b.histories = map[types.UID]readHistory{}
	for _, w := range []**watched{&b.locks, &b.claims, &b.jobs, &b.cronJobs, &b.pods} {
		*w = newWatched(b.change, func(metav1.Object) bool { return true }, watches.LivePeriod)
		(*w).store()
	}
	return b
}

// store replaces the objects. They stay current for the rest of the test.
func (w *watched) store(objects ...client.Object) { w.replace(objects, time.Now().Add(time.Hour)) }

func (w *watched) add(o client.Object) { w.handle(watch.Added, o) }

func gated(ns, name string) *batchv1.Job {
	return &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Namespace: ns, Name: name, Labels: map[string]string{v1alpha1.GatedLabel: "true"}, Annotations: map[string]string{v1alpha1.LockAnnotation: "ledger"},
	}}
}

// A Job that waits because no controller runs has no other reason that a user could find.
func TestBackend_NoController(t *testing.T) {
	t.Parallel()
	longAgo, justNow := metav1.NewTime(time.Now().Add(-time.Hour)), metav1.Now()
	job := func(change ...func(*batchv1.Job)) *batchv1.Job {
		j := gated("billing", "nightly")
		j.UID, j.CreationTimestamp, j.Spec.Suspend = "x", longAgo, new(true)
		for _, f := range change {
			f(j)
		}
		return j
	}
	running := func(j *batchv1.Job) {
		j.Spec.Suspend = new(false)
		j.Status = batchv1.JobStatus{StartTime: &longAgo, Active: 1}
	}
	ended := func(at metav1.Time) func(*batchv1.Job) {
		return func(j *batchv1.Job) {
			j.Spec.Suspend = new(false)
			j.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue, LastTransitionTime: at}}
		}
	}
	ref, owner := protocol.JobRef("nightly", "x"), protocol.JobOwner("nightly", "x")
	held := func(since metav1.Time) v1alpha1.DistLockStatus {
		return v1alpha1.DistLockStatus{FencingToken: 5, Holders: []v1alpha1.Hold{{
			Owner: owner, Ref: ref, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 5, AcquireTime: metav1.NewMicroTime(since.Time),
		}}}
	}
	queued := v1alpha1.DistLockStatus{Queue: []v1alpha1.Waiter{{Owner: owner, Ref: ref, Mode: v1alpha1.Exclusive, Permits: 1}}}
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "patient", CreationTimestamp: longAgo}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"}}
	recordResult := claim.DeepCopy()
	recordResult.Status.Conditions = []metav1.Condition{{Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonWaiting}}
	for name, c := range map[string]struct {
		status v1alpha1.DistLockStatus
		object client.Object
		want   string // empty if there is no sign of a missing controller
	}{
		"unqueued Job":                 {v1alpha1.DistLockStatus{}, job(), "Job/nightly has not been queued"},
		"a new Job":                    {v1alpha1.DistLockStatus{}, job(func(j *batchv1.Job) { j.CreationTimestamp = justNow }), ""},
		"queued Job":                   {queued, job(), ""},
		"invalid request":              {v1alpha1.DistLockStatus{}, job(func(j *batchv1.Job) { j.Annotations[v1alpha1.ModeAnnotation] = "odd" }), ""},
		"multi-lock Job":               {v1alpha1.DistLockStatus{}, job(func(j *batchv1.Job) { j.Annotations[v1alpha1.LockAnnotation] = "ledger,other" }), ""},
		"a Job that was not started":   {held(longAgo), job(), "or the controller is down"},
		"a Job that is about to start": {held(justNow), job(), ""},
		"a Job that runs":              {held(longAgo), job(running), ""},
		"a Job that ended long ago":    {held(longAgo), job(ended(longAgo)), "Job/nightly has finished but still holds the lock"},
		"a Job that has just ended":    {held(longAgo), job(ended(justNow)), ""},
		"claim without a status":       {v1alpha1.DistLockStatus{}, claim, "LockClaim/patient has no status"},
		"a claim that waits":           {v1alpha1.DistLockStatus{}, recordResult, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := storedBoard()
			into := b.jobs
			if _, is := c.object.(*v1alpha1.LockClaim); is {
				into = b.claims
			}
			into.store(c.object)
			b.locks.store(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}, Status: c.status})
			said := fmt.Sprint(b.View(ui.Query{}).Problems)
			if c.want == "" && strings.Contains(said, "controller") || !strings.Contains(said, c.want) {
				t.Errorf("got %q, want %q", said, c.want)
			}
		})
	}
}

// A Job that is waiting for a per-key lock gets no advice to create the lock.
func TestBackend_PerKeyWaiterGetsNoCreateHint(t *testing.T) {
	t.Parallel()
	b := storedBoard()
	j := gated("billing", "nightly")
	j.UID, j.Spec.Suspend, j.Annotations[v1alpha1.LockAnnotation] = "x", new(true), "orders.4711"
	orders := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "orders", ResourceVersion: "7"}, Spec: v1alpha1.DistLockSpec{PerKey: true}}
	b.jobs.store(j)
	b.locks.store(orders)
	if found := b.View(ui.Query{Search: "nightly"}).Requests; len(found) != 1 || !strings.Contains(found[0].State, "the controller creates this per-key lock") {
		t.Errorf("found %+v", found)
	}
}

// A lock that only a multi-lock Job waits for is counted, filtered and sorted like any lock with a waiter.
func TestBackend_MultiLockWaiter(t *testing.T) {
	t.Parallel()
	b := storedBoard()
	j := gated("billing", "nightly")
	j.UID, j.Spec.Suspend, j.Annotations[v1alpha1.LockAnnotation] = "x", new(true), "ledger,tape"
	b.jobs.add(j)
	for _, name := range []string{"idle", "ledger", "tape"} {
		b.locks.add(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name}})
	}
	for show, want := range map[string]string{"": "ledger:1 tape:1 idle:0", "waited": "ledger:1 tape:1"} {
		v := b.View(ui.Query{Show: show})
		var rows []string
		for _, l := range v.Locks {
			rows = append(rows, fmt.Sprintf("%s:%d", l.Name, l.Waiting))
		}
		if got := strings.Join(rows, " "); got != want || v.Waited != 2 {
			t.Errorf("show %q: got %s and %d locks with waiters, want %s and 2", show, got, v.Waited, want)
		}
	}
}

// A lock with a problem precedes busier ones.
func TestBackend_ProblemsFirst(t *testing.T) {
	t.Parallel()
	b := storedBoard()
	busy := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "busy"}, Status: v1alpha1.DistLockStatus{Waiting: 1}}
	stuck := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{
		Namespace: "billing", Name: "stuck", DeletionTimestamp: new(metav1.NewTime(time.Now().Add(-time.Hour))), Finalizers: []string{"example.com/audit"},
	}}
	b.locks.add(busy)
	b.locks.add(stuck)
	if got := b.View(ui.Query{}).Locks; len(got) != 2 || got[0].Name != "stuck" {
		t.Errorf("got %+v, want stuck first", got)
	}
}

// The backend flags a misspelled lock, and a Job that is running without its lock.
func TestBackend_MissingLockAndRunningWithoutLock(t *testing.T) {
	b, typo, rogue := storedBoard(), gated("billing", "typo"), gated("billing", "rogue")
	typo.Spec.Suspend, typo.Annotations[v1alpha1.LockAnnotation], rogue.Labels = new(true), "ledgr", nil
	b.jobs.store(typo, rogue)
	b.locks.store(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}})
	shown := fmt.Sprint(b.View(ui.Query{}).Problems)
	for _, want := range []string{"Job/typo. Did you mean ledger?", "without holding DistLock billing/ledger: Job/rogue"} {
		if !strings.Contains(shown, want) {
			t.Errorf("the page shows %q, want %q", shown, want)
		}
	}
}

// A per-key lock is found by its original key.
func TestBackend_PerKeySearch(t *testing.T) {
	t.Parallel()
	b, hashed := storedBoard(), strings.Repeat("Long:", 30)
	for _, key := range []string{"pi_3MtwBw", "user:42", hashed} {
		b.locks.add(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: protocol.KeyName("orders", key)}})
	}
	for search, key := range map[string]string{"user:42": "user:42", "3mtw": "pi_3MtwBw", hashed: hashed} {
		if found := b.View(ui.Query{Search: search}).Locks; len(found) != 1 || found[0].Name != protocol.KeyName("orders", key) {
			t.Errorf("searching for %q found %+v", search, found)
		}
	}
}
