package diagnosis

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// GiveUpOutcomes has the outcome for each of request.GiveUpReasons.
var GiveUpOutcomes = map[string]v1alpha1.Outcome{
	v1alpha1.ReasonLockHeld:    v1alpha1.OutcomeSkipped,
	v1alpha1.ReasonWaitTimeout: v1alpha1.OutcomeTimedOut,
	v1alpha1.ReasonAlreadyDone: v1alpha1.OutcomeAlreadyDone,
	v1alpha1.ReasonSuperseded:  v1alpha1.OutcomeSuperseded,
	v1alpha1.ReasonOutdated:    v1alpha1.OutcomeOutdated,
}

// OutcomeOf returns what has become of a Job, or "" if that is still open.
func OutcomeOf(j *batchv1.Job) v1alpha1.Outcome {
	switch c := jobstate.Decision(j); {
	case c == nil && j.DeletionTimestamp != nil:
		return v1alpha1.OutcomeDeleted
	case c == nil:
		return ""
	case GiveUpOutcomes[c.Reason] != "":
		return GiveUpOutcomes[c.Reason]
	case c.Type == batchv1.JobComplete, c.Type == batchv1.JobSuccessCriteriaMet:
		return v1alpha1.OutcomeSucceeded
	}
	return v1alpha1.OutcomeFailed
}

// HoldOutcome returns the last fencing token that a Job records, or zero, and what became of the Job under that hold.
func HoldOutcome(j *batchv1.Job) (token int64, outcome v1alpha1.Outcome) {
	token, _ = strconv.ParseInt(j.Spec.Template.Annotations[v1alpha1.TokenAnnotation], 10, 64)
	r, outcome := request.FromJob(j), OutcomeOf(j)
	wasRequeued := r.RevokedToken > 0 && r.RevokedToken >= token
	switch {
	case !wasRequeued, outcome == v1alpha1.OutcomeSucceeded: // a pod can succeed while its Job is being suspended
		return token, outcome
	case r.Outdated != "": // it is requeued only so that its pods terminate before it fails
		return r.RevokedToken, v1alpha1.OutcomeOutdated
	case r.HasYielded():
		return r.RevokedToken, v1alpha1.OutcomeYielded
	}
	return r.RevokedToken, v1alpha1.OutcomeRequeued
}

// YieldCause returns a clause that says why a Job is not running after a yield, or "" if its last hold did not end in one.
func YieldCause(j *batchv1.Job) string {
	if _, outcome := HoldOutcome(j); outcome != v1alpha1.OutcomeYielded {
		return ""
	}
	return cmp.Or(request.FromJob(j).YieldCause, protocol.NotStarted)
}

// PastRunOf returns the record of a scheduled run, as far as its Job shows it.
func PastRunOf(j *batchv1.Job, lockNamespace string) v1alpha1.PastRuns {
	at := metav1.NewTime(request.ScheduledTime(j).Truncate(time.Minute)) // as in its name; an @every schedule has seconds
	run := v1alpha1.PastRuns{CronJob: CronJobName(j, lockNamespace), Outcome: OutcomeOf(j), Runs: 1, First: at, Last: at}
	if run.Outcome == v1alpha1.OutcomeFailed {
		run.Reason = jobstate.Decision(j).Reason
	}
	switch {
	case j.Namespace != lockNamespace: // the message can describe the pod spec
	case run.Outcome == v1alpha1.OutcomeOutdated:
		run.Detail = jobstate.Decision(j).Message
	case run.Outcome == v1alpha1.OutcomeTimedOut:
		run.Detail = YieldCause(j)
	case run.Reason == v1alpha1.ReasonMaxHoldExceeded: // a failure at a yield has this reason too, and its cause in the message
		_, run.Detail, _ = strings.Cut(jobstate.Decision(j).Message, ", because ")
	}
	return run
}
