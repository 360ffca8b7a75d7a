package protocol_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func TestAJobThatMayHavePodsNeverLosesItsHoldWithoutAPodCheck(t *testing.T) {
	for bits := range 1 << 11 {
		var j protocol.JobHolder
		var revoked, workIsDone bool
		for i, field := range []*bool{&j.MultiLock, &j.Allowed, &j.Withdrawn, &j.Deleted, &j.Stopped, &j.Suspended, &j.Resumed, &j.Finished, &j.OnlyPodSucceeded, &revoked, &workIsDone} {
			*field = bits>>i&1 == 1
		}
		var h v1alpha1.Hold
		if revoked {
			h.RevokeTime = &metav1.MicroTime{}
		}
		if workIsDone {
			j.Work = "w"
		}
		facts, check := protocol.State{Status: v1alpha1.DistLockStatus{Done: []string{"w"}}}.JudgeJob(h, j)
		if facts.Ended && (!j.Stopped || j.Resumed || !workIsDone) {
			t.Fatalf("%+v: the hold ends without a pod check", j)
		}
		if check == protocol.EndsWithPods && !j.Stopped && !j.Finished && !j.OnlyPodSucceeded {
			t.Fatalf("%+v: the hold can end while a pod is being created", j)
		}
	}
}
