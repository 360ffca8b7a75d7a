package protocol_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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

func valueIf[T any](set bool, value T) (zero T) {
	if set {
		return value
	}
	return zero
}
