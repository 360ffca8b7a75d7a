package reconciler

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// newClusterWithRun returns a cluster whose Job "work" has no retries, and has run under the returned hold.
func newClusterWithRun(t *testing.T) (*jobCluster, v1alpha1.Hold) {
	t.Helper()
	a := newStartingCluster(t)
	a.job.Spec.BackoffLimit = new(int32(0))
	a.job.Status.Ready = new(int32(1))
	a.yieldsAfter(time.Second) // the replica notes that the Job has run
	return a.jobCluster, a.hold
}

// The failure of a Job without retries says whether its hold was revoked or lost. A Job with retries has no failure.
func TestFailureOf_Message(t *testing.T) {
	for name, c := range map[string]struct {
		revokedAfter *time.Duration
		backoffLimit int32
		want         string
	}{
		"revoked":                    {revokedAfter: new(time.Second), want: "was revoked"},
		"lost":                       {want: "was lost"},
		"lost, with a covering hold": {revokedAfter: new(time.Duration(0)), want: "was lost"},
		"with retries":               {revokedAfter: new(time.Second), backoffLimit: 1},
	} {
		a, hold := newClusterWithRun(t)
		a.jobs["work"].Spec.BackoffLimit = new(c.backoffLimit)
		if c.revokedAfter != nil {
			hold.RevokeTime = new(metav1.NewMicroTime(hold.AcquireTime.Add(*c.revokedAfter)))
		}
		d := &decision{Stored: a.lock}
		d.Lock = a.lock
		_, message := a.reconciler.jobs.failureOf(t.Context(), d, a.jobs["work"], hold)
		if !strings.Contains(message, c.want) || (message == "") != (c.want == "") {
			t.Errorf("%s: the message is %q, want %q in it", name, message, c.want)
		}
	}
}

// A Job without retries that has lost its hold fails, even if the lock has no room to cover its pods.
func TestSuspendStarted_FailsJobWithoutRetries(t *testing.T) {
	a, _ := newClusterWithRun(t)
	d := &decision{Stored: a.lock}
	d.Key = a.key
	d.Lock = a.lock
	d.Jobs = map[types.UID]*batchv1.Job{"work": a.jobs["work"]}
	fixture.Must(t, a.reconciler.jobs.suspendStarted(t.Context(), d, a.jobs["work"]))
	if !a.isFailed("work") {
		t.Error("the Job is suspended, and would run again")
	}
}

// A Job that was deleted just before its stop has no run to fail.
func TestMayHaveRun_DeletedJob(t *testing.T) {
	a, hold := newClusterWithRun(t)
	delete(a.jobs, "work")
	if mayHaveRun(t.Context(), a, a.reconciler.replica.Tracker, a.lock, hold) {
		t.Error("the deleted Job may have run")
	}
}

// A Job that the gate has missed is told why it fails if its suspension would complete it.
func TestFailureOf_SuspensionWouldComplete(t *testing.T) {
	a, hold := newClusterWithRun(t)
	job := a.jobs["work"]
	delete(job.Labels, v1alpha1.GatedLabel)
	job.Spec.Completions = nil
	job.Status.Succeeded = 1
	if _, message := a.reconciler.jobs.failureOf(t.Context(), &decision{}, job, hold); !strings.Contains(message, "no spec.completions") {
		t.Errorf("the message is %q", message)
	}
}

// A Job that has reached the limit at its hub is told so, and not that it lacks retries.
func TestFailureOf_LimitAtHub(t *testing.T) {
	a, hold := newClusterWithRun(t)
	atHub := &v1alpha1.LockClaim{}
	atHub.Status.Revocation = &v1alpha1.Revocation{Reason: v1alpha1.ReasonMaxHoldExceeded}
	d := &decision{Stored: a.lock}
	d.Lock = a.lock
	d.Hub.Claims = map[types.UID]*v1alpha1.LockClaim{"work": atHub}
	if _, message := a.reconciler.jobs.failureOf(t.Context(), d, a.jobs["work"], hold); !strings.Contains(message, "maxHoldSeconds") {
		t.Errorf("the message is %q", message)
	}
}
