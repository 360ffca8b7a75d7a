package protocol_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A hold ends without a pod check only if its Job never started under it, and with an immediate
// check only if the Job controller can't be creating a pod.
func TestJudgeJob_RequiresEvidenceAboutPods(t *testing.T) {
	for bits := range 1 << 13 {
		var job protocol.JobState
		var j protocol.JobHolder
		var revoked, workIsDone, decided, uncounted bool
		for i, field := range []*bool{
			&j.MultiLock, &j.Allowed, &j.Withdrawn, &j.Resumed, &job.Deleted, &job.Suspended, &job.HasSuspendedCondition, &job.HasStartTime, &job.Final,
			&revoked, &workIsDone, &decided, &uncounted,
		} {
			*field = bits>>i&1 == 1
		}
		var h v1alpha1.Hold
		if revoked {
			h.RevokeTime = &metav1.MicroTime{}
		}
		if workIsDone {
			j.Work = "w"
		}
		if decided || job.Final {
			job.Outcome = protocol.Failure
		}
		if uncounted {
			job.Uncounted = 1
		}
		j.JobVerdict, j.Suspended = job.Verdict(), job.Suspended
		facts, check := protocol.State{Status: v1alpha1.DistLockStatus{Done: []string{"w"}}}.JudgeJob(h, j)
		stopped := job.Suspended && (job.HasSuspendedCondition || !job.HasStartTime)
		if facts.Ended && (!stopped || j.Resumed || !workIsDone) {
			t.Fatalf("%+v: the hold ends without a pod check", job)
		}
		if (check == protocol.EndsWithPods || check == protocol.EndsWithCountedPods) && !stopped && !job.Final {
			t.Fatalf("%+v: the hold can end while a pod is being created", job)
		}
	}
}
