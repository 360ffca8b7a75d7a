package reconciler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A missing lock may have been created and granted since it was read. A failed read does not prove otherwise, so it must
// not get the new holder stopped.
func TestMissingLock_FailedReadStopsNoHolder(t *testing.T) {
	outage := errors.New("connection refused")
	live := &singleObject{err: outage}
	job := workJob("5")
	lock := missingLock(objects.LocksOf(job)[0])
	if confirmHasNoHold(t.Context(), live, lock, job) == nil {
		t.Error("a running Job is suspended for having no hold")
	}
	if confirmUnchanged(t.Context(), live, &decision{snapshot: snapshot{lockSnapshot: lock}, Stored: lock.Lock}) == nil {
		t.Error("a granted claim is told that it has lost its hold")
	}
}

// A Job whose success is decided is neither failed nor requeued by a late revocation, so its work is not repeated.
func TestRevoke_SparesJobThatHasSucceeded(t *testing.T) {
	a := newJobCluster()
	a.arrive("work", time.Minute)
	job, h := a.jobs["work"], a.grant("work")
	a.resume(job)
	job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobSuccessCriteriaMet, Status: corev1.ConditionTrue}}
	h.RevokeTime = &h.AcquireTime
	d := &decision{snapshot: snapshot{lockSnapshot: lockSnapshot{Key: a.key}, requesters: newRequesters()}, Stored: a.lock, Written: true}
	d.Jobs[job.UID] = job
	fixture.Must(t, a.reconciler.jobs.applyHold(t.Context(), d, h))
	if suspended := *a.jobs["work"].Spec.Suspend; suspended || a.isFailed("work") {
		t.Errorf("the Job is suspended: %t, or failed: %t", suspended, a.isFailed("work"))
	}
}

// A client that hands over a recreated lock can issue a token below the one that a Job has yielded. That earlier yield does not
// end the new hold.
func TestYield_EarlierYieldOfGreaterToken(t *testing.T) {
	a := newJobCluster()
	yielded := a.now.UTC().Format(metav1.RFC3339Micro)
	a.arrive("work", time.Minute, v1alpha1.RevokedTokenAnnotation, "9", v1alpha1.YieldedAnnotation, yielded, v1alpha1.QueuedAtAnnotation, yielded)
	a.grant("work")
	a.update(t.Context(), "work", a.resume)
	s, err := a.reconciler.read(t.Context(), a.key, fromCache)
	fixture.Must(t, err)
	if _, effects := protocol.Decide(s.State, s.Observed, a.now); len(effects.Revoked) > 0 {
		t.Error("the healthy holder is revoked")
	}
}

// The watch on locks can skip the rollback between two grants to a multi-lock Job. If the lock is then recreated and the Job
// deleted, a pod of its second hold can still appear, and must block the next waiter.
func TestWatch_RegrantedJobKeepsGracePeriod(t *testing.T) {
	a := newJobCluster()
	a.arrive("holder", time.Minute, v1alpha1.LockAnnotation, a.key.Name+",orders")
	a.arrive("next", time.Second)
	a.grant("holder")
	a.update(t.Context(), "holder", a.resume)
	h := &a.lock.Status.Holders[0]
	h.Ref = protocol.MarkRef(h.Ref, true, "")
	h.FencingToken++
	a.reconciler.replica.observeLock(a.lock)
	a.lock.UID = "recreated"
	a.lock.Status = v1alpha1.DistLockStatus{}
	a.deleteJob(t.Context(), "holder", false)
	s, err := a.reconciler.read(t.Context(), a.key, fromCache)
	fixture.Must(t, err)
	_, effects := protocol.Decide(s.State, s.Observed, a.now)
	if slices.ContainsFunc(effects.Granted, func(h v1alpha1.Hold) bool { return h.Ref.Name == "next" }) {
		t.Error("the next waiter can overlap a late pod")
	}
}

// A hold without a lease ends only after a live read has missed its claim, whatever the watch reports.
func TestWatch_ClaimLeavesOnlyTheCache(t *testing.T) {
	a := newJobCluster()
	a.claim = a.newClaim("holder")
	a.lock.Status.Holders = []v1alpha1.Hold{{
		Owner: protocol.ClaimOwner(a.claim.UID), Mode: v1alpha1.Exclusive, FencingToken: 7, Ref: protocol.ClaimRef(a.claim.Name, a.claim.UID),
	}}
	a.arrive("next", time.Second)
	a.watches.OnClaims().Delete(t.Context(), event.DeleteEvent{Object: a.claim}, a.queue)
	a.wantGranted(t)
}

// The informer's placeholder for a missed deletion does not crash the controller.
func TestTransform_Tombstone(t *testing.T) {
	tombstone := toolscache.DeletedFinalStateUnknown{Key: "billing/work"}
	if got, err := newJobCluster().reconciler.replica.Transform(tombstone); err != nil || got != tombstone {
		t.Errorf("got %v with error %v, want it unchanged", got, err)
	}
}

// A waiter from the lock's own namespace times out, however many earlier ones need attention in each reconcile.
func TestQueue_TimeoutBehindOtherReports(t *testing.T) {
	a := newJobCluster()
	for i := range 2 * maxDisallowedReports {
		a.arrive(fmt.Sprint("unreported-", i), time.Minute)
	}
	a.arrive("late", 2*time.Second, v1alpha1.WaitTimeoutAnnotation, "1s")
	a.wantTimedOut(t, "late")
}

func (a *jobCluster) wantTimedOut(t *testing.T, name string) {
	t.Helper()
	s, err := a.reconciler.read(t.Context(), a.key, fromCache)
	fixture.Must(t, err)
	if !slices.ContainsFunc(s.Observed.Requests, func(r protocol.Request) bool { return r.Ref.Name == name && r.TimedOut }) {
		t.Errorf("%s does not time out", name)
	}
}

// One disallowed namespace can't keep the waiter of another from timing out, by having Jobs whose pods don't terminate.
func TestQueue_DrainingGuestsDoNotDelayTimeout(t *testing.T) {
	a := newJobCluster()
	a.pods = make([]corev1.Pod, 1)
	for i := range maxDisallowedReports {
		name := fmt.Sprint("draining-", i)
		a.arriveFrom("guests", name)
		entry, _ := a.reconciler.replica.Index.Find(a.key, a.jobs[name].UID)
		a.reconciler.replica.Index.UpdateJob(a.key, entry.Ref(), protocol.JobRecord.ObservePod)
	}
	a.arriveFrom("others", "late")
	a.reconciler.replica.Index.SetReported(a.key, "late", true)
	a.wantTimedOut(t, "late")
}

// podsOfLargeJob returns one pod on each page. It has more pages than a reconcile has time for.
type podsOfLargeJob struct {
	client.Reader
	pages int
}

func (p *podsOfLargeJob) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	p.pages++
	if p.pages > 1000 {
		return context.DeadlineExceeded
	}
	list := into.(*corev1.PodList)
	list.Items = make([]corev1.Pod, 1)
	list.Continue = "more"
	return nil
}

// A Job with thousands of running pods does not make every reconcile of its lock time out.
func TestRunningPods_LargeJob(t *testing.T) {
	if running, err := hasRunningPods(t.Context(), &podsOfLargeJob{}, "billing", "work"); !running || err != nil {
		t.Errorf("a pod was found: %t, with error %v", running, err)
	}
}
