package reconciler

import (
	"errors"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Only a lasting rejection fails a revoked Job. After any other error, it is requeued later and keeps its work.
func TestRequeue_FailsOnlyAfterRejections(t *testing.T) {
	cause := field.Forbidden(field.NewPath("spec", "template"), "immutable")
	immutable := apierrors.NewInvalid(batchv1.SchemeGroupVersion.WithKind("Job").GroupKind(), "work", field.ErrorList{cause})
	suspended := []batchv1.JobCondition{{Type: batchv1.JobSuspended, Status: corev1.ConditionTrue}}
	for name, c := range map[string]struct {
		err    error
		status batchv1.JobStatus
		fails  bool
	}{
		"outage":                       {err: errors.New("connection refused")},
		"webhook":                      {err: apierrors.NewBadRequest(`admission webhook "jobs" denied the request`), fails: true},
		"immutable, not yet suspended": {err: immutable},
		"immutable, with a pod":        {err: immutable, status: batchv1.JobStatus{Conditions: suspended, Active: 1}},
		"immutable, stopped":           {err: immutable, status: batchv1.JobStatus{Conditions: suspended}, fails: true},
	} {
		a := newJobCluster()
		a.arrive("work", time.Minute)
		job, h := a.jobs["work"], a.grant("work")
		job.Status = c.status
		a.writeErr = c.err
		d := &decision{snapshot: snapshot{lockSnapshot: lockSnapshot{Key: a.key}}, Stored: a.lock, Written: true}
		requeue := func() error { return a.reconciler.jobs.requeueRevoked(t.Context(), d, job, workload.StateOf(job), h) }
		if err := requeue(); !errors.Is(err, c.err) || a.isFailed("work") {
			t.Errorf("%s: the first attempt returns %v and fails the Job: %t, want only %v", name, err, a.isFailed("work"), c.err)
		}
		a.advance(maxRejection)
		err := requeue()
		if a.isFailed("work") != c.fails {
			t.Errorf("%s: the Job is failed: %t, want %t", name, a.isFailed("work"), c.fails)
		}
		if !c.fails && !errors.Is(err, c.err) {
			t.Errorf("%s: the second attempt returns %v, want %v", name, err, c.err)
		}
	}
}

// A revoked Job is not failed while the success of its pod has yet to be counted.
func TestFailRevoked_UncountedSuccess(t *testing.T) {
	for name, change := range map[string]func(*batchv1.Job){
		"suspended": func(job *batchv1.Job) {
			job.Spec.Template.Annotations = map[string]string{v1alpha1.TokenAnnotation: "7"}
		},
		"started without a token": func(job *batchv1.Job) {
			job.Spec.Suspend = new(false)
			job.Status = batchv1.JobStatus{StartTime: &job.CreationTimestamp}
		},
	} {
		a := newJobCluster()
		a.arrive("work", time.Minute)
		job, h := a.jobs["work"], a.grant("work")
		change(job)
		job.Spec.Completions = new(int32(1))
		a.pods = []corev1.Pod{{
			ObjectMeta: metav1.ObjectMeta{
				Finalizers:      []string{batchv1.JobTrackingFinalizer},
				OwnerReferences: []metav1.OwnerReference{{Kind: "Job", UID: job.UID, Controller: new(true)}},
			},
			Status: corev1.PodStatus{Phase: corev1.PodSucceeded},
		}}
		err := a.reconciler.jobs.failRevoked(t.Context(), &decision{Stored: a.lock, Written: true}, job, h, v1alpha1.ReasonRevoked, "")
		if !errors.Is(err, ErrStale) {
			t.Errorf("%s: got %v, want a retry", name, err)
		}
		if a.isFailed("work") {
			t.Errorf("%s: the Job is failed", name)
		}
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

// A Job that has reached a limit is told whether that is its hub's. Only the lock's own limit leaves a mark for the alert.
func TestFailureMessage_WhoseLimit(t *testing.T) {
	hub := &v1alpha1.Hub{Name: "main"}
	for name, c := range map[string]struct {
		hub                *v1alpha1.Hub
		reason             v1alpha1.RevokeReason
		namesHub, isMarked bool
	}{
		"the lock's":             {reason: v1alpha1.RevokedAtMaxHold, isMarked: true},
		"the member's":           {hub: hub, reason: v1alpha1.RevokedAtMaxHold, isMarked: true},
		"the hub's":              {hub: hub, reason: v1alpha1.RevokedAtHubMaxHold, namesHub: true},
		"a yield, without a hub": {reason: v1alpha1.RevokedForYield},
	} {
		d := &decision{Stored: &v1alpha1.DistLock{Spec: v1alpha1.DistLockSpec{Hub: c.hub}}}
		h := v1alpha1.Hold{RevokeTime: new(metav1.NowMicro()), RevokeReason: c.reason}
		if message := failureMessage(d, h, v1alpha1.ReasonMaxHoldExceeded); strings.HasSuffix(message, "in its hub") != c.namesHub {
			t.Errorf("%s: the message is %q", name, message)
		}
		if isMarked := len(markMaxHold(d, h)) > 0; isMarked != c.isMarked {
			t.Errorf("%s: the Job is marked: %t, want %t", name, isMarked, c.isMarked)
		}
	}
}

// A position is never before its earliest time, although the estimate of the API server's clock can be.
func TestEndOfQueue_NotBeforeEarliest(t *testing.T) {
	a := newJobCluster()
	earliest := a.now.Add(2 * time.Second)
	if got, want := a.reconciler.jobs.endOfQueue(t.Context(), a.key, earliest), earliest.UTC().Format(metav1.RFC3339Micro); got != want {
		t.Errorf("the position is %s, want %s", got, want)
	}
}
