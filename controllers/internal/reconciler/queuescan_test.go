package reconciler

import (
	"errors"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// arriveFrom delivers the watch event of a Job in another namespace, which times out after a second.
func (a *jobCluster) arriveFrom(namespace, name string) {
	a.arrive(name, time.Minute, v1alpha1.WaitTimeoutAnnotation, "1s")
	job := a.jobs[name]
	job.Namespace = namespace
	job.Annotations[v1alpha1.LockAnnotation] = a.key.String()
	a.reconciler.replica.Index.Update(a.key, objects.EntryOfJob(job))
}

// A namespace that the lock does not allow can't delay a handover with the writes for any number of its Jobs.
func TestQueue_DisallowedWaitersAreRationed(t *testing.T) {
	a := newJobCluster()
	for i := range 20 {
		name := fmt.Sprint("guest-", i)
		a.arriveFrom("guests", name)
		if i < 10 {
			delete(a.jobs[name].Annotations, v1alpha1.WaitTimeoutAnnotation)
		}
		makeScheduledRun(a.jobs[name])
		a.reconciler.replica.Index.Update(a.key, objects.EntryOfJob(a.jobs[name]))
		a.reconciler.replica.Index.SetUngrantable(a.key, types.UID(name), queue.Ungrantable{Since: a.now, NextCheck: a.now})
	}
	s, err := a.reconciler.read(t.Context(), a.key, fromCache)
	if got := len(s.Observed.Requests); err != nil || got != maxDisallowedReports {
		t.Errorf("one reconcile serves %d of them, with error %v; want %d", got, err, maxDisallowedReports)
	}
	if s.Observed.MoreWaiting > 0 {
		t.Error("they count as waiters, which clients must not pass")
	}
}

// Jobs that are about to be superseded do not hide the next waiter.
func TestQueue_SupersededWaitersDoNotHideNext(t *testing.T) {
	a := newJobCluster()
	a.lock.Spec.Capacity = new(int32(3))
	exclusive := string(v1alpha1.Exclusive)
	for i := range 3 * v1alpha1.MaxQueue {
		a.arrive(fmt.Sprint("older-", i), time.Minute, v1alpha1.SupersedeAnnotation, "deploy", v1alpha1.ModeAnnotation, exclusive)
	}
	a.arrive("newest", 3*time.Second, v1alpha1.SupersedeAnnotation, "deploy")
	a.arrive("exclusive", 2*time.Second, v1alpha1.ModeAnnotation, exclusive)
	a.reconciler.replica.Index.SetReported(a.key, "exclusive", true)
	a.arrive("last", time.Second)
	a.wantGranted(t, "newest")
}

// A Job that was deleted or has left its group supersedes nothing, although the index does not know that yet.
func TestSupersede_NewestHasLeftGroup(t *testing.T) {
	for name, leave := range map[string]func(*jobCluster){
		"deleted": func(a *jobCluster) { delete(a.jobs, "newer") },
		"edited":  func(a *jobCluster) { a.jobs["newer"].Annotations[v1alpha1.SupersedeAnnotation] = "backup" },
	} {
		t.Run(name, func(t *testing.T) {
			a := newJobCluster()
			a.arrive("older", time.Minute, v1alpha1.SupersedeAnnotation, "deploy")
			a.arrive("newer", time.Second, v1alpha1.SupersedeAnnotation, "deploy")
			leave(a)
			a.wantGranted(t, "older")
		})
	}
}

// A cached position that contradicts the stored queue does not let its request overtake.
func TestQueue_OutdatedPosition(t *testing.T) {
	for _, kind := range []string{"Job", "claim of a member"} {
		t.Run(kind, func(t *testing.T) {
			cached, live := newJobCluster(), newJobCluster()
			cached.reconciler.cluster.Live = live
			cached.arrive("first", time.Minute)
			live.arrive("first", time.Minute)
			second := protocol.JobRef("second", "second")
			if kind == "Job" {
				cached.arrive("second", time.Second, v1alpha1.AheadAnnotation, "1h")
				live.arrive("second", time.Second)
			} else {
				second = protocol.ClaimRef("second", "second")
				live.claim = live.newClaim("second")
				live.claim.Annotations = map[string]string{v1alpha1.ForAnnotation: "job"}
				cached.claim = live.claim.DeepCopy()
				cached.claim.Spec.AheadSeconds = new(int32(3600))
			}
			cached.lock.Status.Queue = []v1alpha1.Waiter{{Ref: protocol.JobRef("first", "first")}, {Ref: second}}
			cached.wantGranted(t, "first")
		})
	}
}

func (a *jobCluster) newClaim(name string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: a.key.Namespace, Name: name, UID: types.UID(name), CreationTimestamp: metav1.NewTime(a.now)},
		Spec:       v1alpha1.LockClaimSpec{LockName: a.key.Name},
	}
}

// Neither an entry without a reference, nor a startup claim that is passed over and has ended, stops the controller.
func TestQueue_EntriesWithoutRequest(t *testing.T) {
	a := newJobCluster()
	a.arrive("ended", time.Minute)
	delete(a.jobs, "ended")
	a.arrive("next", time.Second)
	a.lock.Status.Queue = []v1alpha1.Waiter{{Owner: "manual"}}
	lock, holds := lockSnapshot{Key: a.key, Lock: a.lock}, holdsSnapshot{requesters: newRequesters()}
	waiters, err := a.reconciler.queue.read(t.Context(), a.reconciler.newReader(a.key), lock, holds, nil, map[types.UID]bool{"ended": true})
	if err != nil || len(waiters.Requests) != 1 {
		t.Errorf("got %v with error %v, want only the next waiter", waiters.Requests, err)
	}
}

// onlyNamespace is a Scope with one namespace.
type onlyNamespace string

func (s onlyNamespace) Contains(namespace string) bool { return namespace == string(s) }
func (onlyNamespace) IsEntering(string) bool           { return false }

// A lock outside the scope times out only the waiters that are served, and no later Job with the name of one.
func TestOutOfScope_WhoTimesOut(t *testing.T) {
	a := newJobCluster()
	a.reconciler.queue.scope = onlyNamespace("guests")
	a.arriveFrom("guests", "late")
	a.arriveFrom("others", "unserved")
	a.arriveFrom("guests", "recreated")
	a.jobs["recreated"].UID = "another"
	guests, err := a.reconciler.queue.readGuests(t.Context(), a.reconciler.newReader(a.key), missingLock(a.key))
	if err != nil || len(guests.Requests) != 1 || !guests.Requests[0].TimedOut {
		t.Errorf("got %v with error %v, want only the late Job", guests.Requests, err)
	}

	// Nothing but the retry after an error would read the waiter again.
	outage := errors.New("connection refused")
	in := a.reconciler.newReader(a.key)
	in.cache = &singleObject{err: outage}
	if _, err := a.reconciler.queue.readGuests(t.Context(), in, missingLock(a.key)); !errors.Is(err, outage) {
		t.Errorf("got %v, want %v", err, outage)
	}
}

// A run that can't be granted is checked for its repair in time, even if it is too far back in the queue to be read.
func TestRepair_UnreadRunWakesLock(t *testing.T) {
	a := newJobCluster()
	for i := range 3 * v1alpha1.MaxQueue {
		a.arrive(fmt.Sprint("ahead-", i), time.Minute)
	}
	a.arrive("run", time.Second)
	a.update(t.Context(), "run", makeScheduledRun)
	a.reconciler.replica.Index.SetReported(a.key, "run", true)
	a.reconciler.replica.Index.SetUngrantable(a.key, "run", queue.Ungrantable{Since: a.now, NextCheck: a.now.Add(protocol.RepairDelay)})
	s, err := a.reconciler.read(t.Context(), a.key, fromCache)
	if err != nil || s.RecheckAfter != protocol.RepairDelay {
		t.Errorf("the lock is reconciled after %s, with error %v; want %s", s.RecheckAfter, err, protocol.RepairDelay)
	}
}
