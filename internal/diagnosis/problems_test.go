package diagnosis

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A CronJob that can never run is reported before its first Job.
func TestProblems_CronJobCanNeverRun(t *testing.T) {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}}
	for want, annotations := range map[string]map[string]string{
		"(9 of 2)":      {v1alpha1.LockAnnotation: "ledger", v1alpha1.PermitsAnnotation: "9"},
		"spec.remember": {v1alpha1.LockAnnotation: "ledger", v1alpha1.OnceAnnotation: "w"},
		"spec.perKey":   {v1alpha1.LockAnnotation: "ledger.42"},
	} {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "nightly"}}
		cron.Spec.JobTemplate.Annotations = annotations
		s := Snapshot{Locks: []*v1alpha1.DistLock{l}, CronJobs: []*batchv1.CronJob{cron}, HasAllLocks: true}
		if got := allProblems(s.Usages(), time.Now()); len(got) != 1 || !strings.Contains(got[0].String(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

// A successor that is waiting for canceled pods on a hub lock is not a problem.
func TestProblems_SupersedeWaitOnHubLock(t *testing.T) {
	j := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: new(true)}, ObjectMeta: metav1.ObjectMeta{Name: "new", Annotations: map[string]string{}}}
	h := v1alpha1.Hold{Owner: "job/old/", Mode: v1alpha1.Shared}
	u := &Usage{Jobs: []*batchv1.Job{j}, Lock: &v1alpha1.DistLock{Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{}}, Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{h}}}}
	for cancels, want := range map[string]int{"true": 0, "false": 1} {
		j.Annotations[v1alpha1.SupersedeRunningAnnotation] = cancels
		if got := u.Problems(time.Now()); len(got) != want {
			t.Errorf("supersede-running %s: got %v, want %d problems", cancels, got, want)
		}
	}
}

// A Job that has given up is not in the queue.
func TestQueue_ExcludesJobsThatGaveUp(t *testing.T) {
	j := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: new(true)}, Status: batchv1.JobStatus{Conditions: []batchv1.JobCondition{{Type: batchv1.JobFailureTarget, Status: "True"}}}}
	if queue, _ := (&Usage{Jobs: []*batchv1.Job{j}, Lock: &v1alpha1.DistLock{}}).Queue(); len(queue) > 0 {
		t.Errorf("got %+v", queue)
	}
}

// A per-key lock that is not created in time is a problem.
func TestProblems_PerKeyLockNotCreated(t *testing.T) {
	parent := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "orders", ResourceVersion: "7"}, Spec: v1alpha1.DistLockSpec{PerKey: true}}
	j := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: new(true)}, ObjectMeta: metav1.ObjectMeta{
		Name: "charge", CreationTimestamp: metav1.Now(), Labels: map[string]string{v1alpha1.GatedLabel: "true"}, Annotations: map[string]string{v1alpha1.LockAnnotation: "orders.42"},
	}}
	usages := (&Snapshot{Locks: []*v1alpha1.DistLock{parent}, Jobs: []*batchv1.Job{j}, HasAllLocks: true}).Usages()
	if got := allProblems(usages, j.CreationTimestamp.Time); len(got) != 0 {
		t.Errorf("a new request causes %v", got)
	}
	if got := allProblems(usages, j.CreationTimestamp.Add(time.Minute)); len(got) != 1 || !strings.Contains(got[0].String(), "--max-keys") {
		t.Errorf("got %v, want the key limit", got)
	}
}

// A pause counts only once it is stored in the lock.
func TestPause_InEffectOnlyOnceStored(t *testing.T) {
	pause := protocol.PauseClaim(types.NamespacedName{Name: "ledger"}, "upgrade", "upgrade")
	owner := protocol.ClaimOwner(pause.UID)
	for _, c := range []struct {
		status v1alpha1.DistLockStatus
		paused bool
	}{
		{v1alpha1.DistLockStatus{}, false},
		{v1alpha1.DistLockStatus{Queue: []v1alpha1.Waiter{{Owner: owner}}}, true},
		{v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: owner}}}, true},
	} {
		u := &Usage{Lock: &v1alpha1.DistLock{Status: c.status}, Claims: []*v1alpha1.LockClaim{pause}}
		if got := u.Pause() != nil; got != c.paused {
			t.Errorf("status %+v: paused is %t", c.status, got)
		}
	}
}

// Creating the missing lock would be the wrong remedy if the request means the lock in another namespace.
func TestProblems_LockExistsInAnotherNamespace(t *testing.T) {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "ledger"}}
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "nightly"}}
	cron.Spec.JobTemplate.Annotations = map[string]string{v1alpha1.LockAnnotation: "ledger"}
	s := Snapshot{Locks: []*v1alpha1.DistLock{l}, CronJobs: []*batchv1.CronJob{cron}, HasAllLocks: true}
	if got := allProblems(s.Usages(), time.Now()); len(got) != 1 || !strings.Contains(got[0].Remedy, "default/ledger") {
		t.Errorf("got %v, want a remedy that names default/ledger", got)
	}
}

// allProblems returns the distinct problems of all locks, as an overview does.
func allProblems(all Usages, now time.Time) (found []Problem) {
	for _, u := range all.Sorted() {
		found = append(found, u.Problems(now)...)
		found = append(found, u.stuckHolders(now)...)
	}
	return Distinct(found)
}
