package protocol_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A hold ends without a pod check only if its Job never started. It ends without a grace period only if no pod creation
// can be in flight.
func TestEvaluateJobHold_RequiresEvidenceAboutPods(t *testing.T) {
	for bits := range 1 << 13 {
		var multiLock, allowed, withdrawn, resumed, deleted, suspended, acknowledged, hasStartTime, final, revoked, workIsDone, decided, uncounted bool
		for i, field := range []*bool{
			&multiLock, &allowed, &withdrawn, &resumed, &deleted, &suspended, &acknowledged, &hasStartTime, &final, &revoked, &workIsDone, &decided, &uncounted,
		} {
			*field = bits>>i&1 == 1
		}
		job := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: &suspended}, Status: batchv1.JobStatus{StartTime: valueIf(hasStartTime, &metav1.Time{})}}
		job.DeletionTimestamp = valueIf(deleted, &metav1.Time{})
		for condition, present := range map[batchv1.JobConditionType]bool{batchv1.JobSuspended: acknowledged, batchv1.JobFailed: final, batchv1.JobFailureTarget: decided} {
			job.Status.Conditions = append(job.Status.Conditions, batchv1.JobCondition{Type: condition, Status: valueIf(present, corev1.ConditionTrue)})
		}
		j := workload.StateOf(job)
		j.Lock, j.Once, j.Token, j.RevokedToken = valueIf(multiLock, "a,b"), valueIf(workIsDone, "w"), valueIf(resumed, "1"), valueIf(withdrawn, int64(1))
		j.Counting = uncounted && !j.Decided
		h := v1alpha1.Hold{FencingToken: 1, RevokeTime: valueIf(revoked, &metav1.MicroTime{})}
		facts, endsWithPods := protocol.State{Status: v1alpha1.DistLockStatus{Done: []string{"w"}}}.EvaluateJobHold(h, j, allowed)
		stopped := suspended && (acknowledged || !hasStartTime)
		if facts.Ended && (!stopped || resumed || !workIsDone) {
			t.Fatalf("%+v: the hold ends without a pod check", j)
		}
		verdict := protocol.JobRecord{}.Verdict(j, &h, protocol.LivePods{Listed: true, Counted: &j}, time.Now())
		if endsWithPods && verdict.Answer == protocol.Ended && !stopped && !final {
			t.Fatalf("%+v: the hold can end while a pod is being created", j)
		}
	}
}

// maxHoldSeconds applies to a Job that may be working, and a revoked hold lasts until its Job has stopped.
func TestEvaluateJobHold_Table(t *testing.T) {
	type job = protocol.JobState
	type facts = protocol.HoldFacts
	const stopped, mayStart = protocol.StoppedUntilResumed, protocol.MayStartPods
	for name, c := range map[string]struct {
		job                   job
		revoked, endsWithPods bool
		want                  facts
	}{
		"running":                       {job: job{Pods: mayStart, Token: "7"}},
		"about to start":                {job: job{Pods: mayStart, Suspended: true}},
		"collecting":                    {job: job{Pods: mayStart, Suspended: true, Lock: "a,b"}, want: facts{Idle: true}},
		"resumed while collecting":      {job: job{Pods: mayStart, Lock: "a,b"}, want: facts{MustStop: v1alpha1.RevokedForJob}},
		"requeued, but not yet stopped": {job: job{Pods: mayStart, Suspended: true, RevokedToken: 7}, revoked: true},
		"requeued and stopped":          {job: job{Pods: stopped, Suspended: true, RevokedToken: 7}, revoked: true, endsWithPods: true},
		"requeued, but not yet revoked": {job: job{Pods: stopped, Suspended: true, RevokedToken: 7}, want: facts{MustStop: v1alpha1.RevokedAsIneligible}},
	} {
		hold := v1alpha1.Hold{FencingToken: 7, RevokeTime: valueIf(c.revoked, &metav1.MicroTime{})}
		got, endsWithPods := protocol.State{}.EvaluateJobHold(hold, c.job, true)
		if got != c.want || endsWithPods != c.endsWithPods {
			t.Errorf("%s: got %+v, and endsWithPods is %t", name, got, endsWithPods)
		}
	}
}

func valueIf[T any](set bool, value T) (zero T) {
	if set {
		return value
	}
	return zero
}

// A hold ends or stops only for the reasons that its claim proves.
func TestEvaluateClaimHold_Table(t *testing.T) {
	type facts = protocol.HoldFacts
	for name, c := range map[string]struct {
		locks                                                 string
		leased, disallowed, started, done, revoked, withdrawn bool
		want                                                  facts
	}{
		"done":                            {started: true, done: true, want: facts{Ended: true, Done: "work"}},
		"done, but its client renews":     {leased: true, started: true, done: true},
		"done before its status":          {done: true, want: facts{Ended: true, Done: "work"}},
		"done, and disallowed since":      {disallowed: true, started: true, done: true, want: facts{Ended: true, Done: "work"}},
		"done, but never allowed":         {disallowed: true, done: true, want: facts{MustStop: v1alpha1.RevokedAsIneligible, Idle: true}},
		"disallowed, and not told yet":    {disallowed: true, want: facts{MustStop: v1alpha1.RevokedAsIneligible, Idle: true}},
		"disallowed, and told":            {disallowed: true, revoked: true, want: facts{Ended: true, MustStop: v1alpha1.RevokedAsIneligible, Idle: true}},
		"token is not withdrawn yet":      {revoked: true},
		"token is withdrawn":              {withdrawn: true, want: facts{Ended: true, MustStop: v1alpha1.RevokedAsIneligible, Idle: true}},
		"collecting":                      {locks: "a,b", want: facts{Idle: true}},
		"revoked at another of its locks": {locks: "a,b", started: true, revoked: true, want: facts{MustStop: v1alpha1.RevokedWithOtherLock}},
	} {
		claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: c.locks, Once: "work"}}
		claim.Namespace = "app" + valueIf(c.disallowed, "-other")
		claim.Annotations = valueIf(c.done, map[string]string{v1alpha1.DoneAnnotation: "true"})
		claim.Status.FencingToken = valueIf(c.started, int64(7))
		claim.Status.RevokedToken = valueIf(c.withdrawn, int64(7))
		claim.Status.Conditions = valueIf(c.revoked, []metav1.Condition{{Type: "Granted", Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRevoked}})
		hold := v1alpha1.Hold{FencingToken: 7, RevokeTime: &metav1.MicroTime{}, LeaseDurationSeconds: valueIf(c.leased, new(int32(lease)))}
		got := protocol.State{}.EvaluateClaimHold(hold, claim, "app")
		got.Claimed = false
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// A client learns of its grant from the lock, so it can be working although its claim has timed out.
func TestEvaluateClaimHold_LeaseOutlastsTimeout(t *testing.T) {
	claim := claimWith(v1alpha1.ReasonWaitTimeout, 0)
	for _, leased := range []bool{false, true} {
		hold := v1alpha1.Hold{FencingToken: 7, LeaseDurationSeconds: valueIf(leased, new(int32(lease)))}
		got := protocol.State{}.EvaluateClaimHold(hold, claim, "")
		if got.Ended == leased {
			t.Errorf("leased is %t: got %+v", leased, got)
		}
	}
}

// maxHoldSeconds does not end a pause, even before its status is written. A pause that has ended protects nothing.
func TestPause_LastsUntilItEnds(t *testing.T) {
	pause := protocol.PauseClaim(types.NamespacedName{Name: "a"}, "upgrade", "maintenance")
	facts := protocol.State{}.EvaluateClaimHold(v1alpha1.Hold{FencingToken: 7}, pause, "")
	if !facts.Idle {
		t.Errorf("got %+v", facts)
	}
	ordinary := claimWith(v1alpha1.ReasonGranted, 7)
	pause.Status = ordinary.Status
	held := &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: protocol.ClaimOwner("")}}}}
	if !protocol.Pauses(pause, held) || protocol.Pauses(ordinary, held) {
		t.Error("only the pause must count as one")
	}
	pause.Status = claimWith(v1alpha1.ReasonLost, 7).Status
	if protocol.Pauses(pause, &v1alpha1.DistLock{}) {
		t.Error("a lost pause still counts")
	}
}

func claimWith(reason string, token int64) *v1alpha1.LockClaim {
	condition := metav1.Condition{Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: reason}
	if reason == v1alpha1.ReasonGranted {
		condition.Status = metav1.ConditionTrue
	}
	return &v1alpha1.LockClaim{Status: v1alpha1.LockClaimStatus{FencingToken: token, Conditions: []metav1.Condition{condition}}}
}

// A claim is told of a loss only by a lock that is at least as recent as its grant.
func TestClaimHoldIsGone_Table(t *testing.T) {
	for name, c := range map[string]struct {
		claim, lock, hold int64 // their tokens
		want              bool
	}{
		"waiting":       {lock: 7},
		"holding":       {claim: 7, lock: 8, hold: 7},
		"lock is stale": {claim: 7, lock: 6},
		"ended":         {claim: 7, lock: 7, want: true},
		"granted again": {claim: 7, lock: 8, hold: 8, want: true},
	} {
		claim := &v1alpha1.LockClaim{Status: v1alpha1.LockClaimStatus{FencingToken: c.claim}}
		holds := valueIf(c.hold > 0, []v1alpha1.Hold{{Owner: protocol.ClaimOwner(""), FencingToken: c.hold}})
		lock := &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{FencingToken: c.lock, Holders: holds}}
		if got := protocol.ClaimHoldIsGone(claim, lock); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// A rollback of one partial hold withdraws a token that can cover the others. The request keeps those, or it would lose
// its turn at each of them.
func TestEvaluateJobHold_PartialHoldOutlastsRollback(t *testing.T) {
	r := multiLockRequest("job")
	s := lockWith(v1alpha1.DistLockSpec{}, holdOf(r))
	job := protocol.JobState{Pods: protocol.StoppedUntilResumed, Suspended: true, Lock: "a,b", RevokedToken: 8}
	facts, _ := s.EvaluateJobHold(holdOf(r), job, true)
	next, _ := protocol.Decide(s, protocol.Observed{Holds: factsOf(r.Owner, facts)}, noon)
	if got := show(next.Status); got != "job=7" {
		t.Errorf("got %s", got)
	}
}

// Only the hold records that its Job must fail. If it ended when the Job had merely stopped, the Job would run again.
func TestEvaluateJobHold_LastsUntilJobHasFailed(t *testing.T) {
	hold := v1alpha1.Hold{Owner: "job", Ref: protocol.JobRef("job", "1"), FencingToken: 7, RevokeTime: &metav1.MicroTime{}}
	s := lockWith(v1alpha1.DistLockSpec{}, hold).FailJob(hold.Owner, v1alpha1.ReasonRevoked)
	requeued := protocol.JobState{Pods: protocol.StoppedUntilResumed, Suspended: true, Token: "7", RevokedToken: 7}
	if facts, endsWithPods := s.EvaluateJobHold(hold, requeued, true); facts.Ended || endsWithPods {
		t.Errorf("got %+v, and endsWithPods is %t", facts, endsWithPods)
	}
}

// A Job's hold is revoked for another lock only if the reconcile of that lock has stopped it. A hold-back or a manual change is the Job's own.
func TestEvaluateJobHold_ReasonToStop(t *testing.T) {
	h := v1alpha1.Hold{FencingToken: 7}
	const running, stopped = protocol.MayStartPods, protocol.StoppedUntilResumed
	for name, c := range map[string]struct {
		job      protocol.JobState
		want     v1alpha1.RevokeReason
		wantIdle bool
	}{
		"running":                    {job: protocol.JobState{Lock: "a", Token: "7", Pods: running}},
		"held back while running":    {job: protocol.JobState{Lock: "a", Token: "7", Pods: running, HeldBack: true}, want: v1alpha1.RevokedForJob},
		"held back before its start": {job: protocol.JobState{Lock: "a", Pods: stopped, Suspended: true, HeldBack: true}, want: v1alpha1.RevokedForJob, wantIdle: true},
		"requeued, with one lock":    {job: protocol.JobState{Lock: "a", Token: "7", RevokedToken: 7, Pods: stopped, Suspended: true}, want: v1alpha1.RevokedForJob},
		"requeued by another lock": {
			job: protocol.JobState{Lock: "a,b", Token: "7", RevokedToken: 7, Pods: stopped, Suspended: true}, want: v1alpha1.RevokedWithOtherLock,
		},
		"requeued, and resumed manually": {job: protocol.JobState{Lock: "a,b", Token: "7", RevokedToken: 7, Pods: running}},
	} {
		facts, _ := protocol.State{}.EvaluateJobHold(h, c.job, true)
		if facts.MustStop != c.want || facts.Idle != c.wantIdle {
			t.Errorf("%s: the facts are %+v, want the reason %q and idle: %t", name, facts, c.want, c.wantIdle)
		}
	}
}

// A revoked multi-lock claim loses its other locks too. No other granted claim is stopped by its own condition.
func TestEvaluateClaimHold_RevokedWithOtherLock(t *testing.T) {
	for _, c := range []struct {
		locks, reason string
		want          v1alpha1.RevokeReason
	}{
		{locks: "a,b", reason: v1alpha1.ReasonRevoked, want: v1alpha1.RevokedWithOtherLock},
		{locks: "a,b", reason: v1alpha1.ReasonGranted},
		{locks: "a", reason: v1alpha1.ReasonRevoked},
	} {
		claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: c.locks}}
		claim.Status.FencingToken = 7
		claim.Status.Conditions = []metav1.Condition{{Type: v1alpha1.GrantedCondition, Reason: c.reason}}
		if got := (protocol.State{}).EvaluateClaimHold(v1alpha1.Hold{FencingToken: 7}, claim, "").MustStop; got != c.want {
			t.Errorf("%s, %s: the reason is %q, want %q", c.locks, c.reason, got, c.want)
		}
	}
}
