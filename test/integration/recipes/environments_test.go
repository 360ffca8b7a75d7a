//go:build linux

package recipes

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A migration whose pod never starts fails at its deadline. The deploy then fails too, and frees the environment.
func TestTwoLocks_JobCannotStart(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	r := twoLocks(t)
	r.stages[0] = replaced(t, r.stages[0],
		"activeDeadlineSeconds: 3600", "activeDeadlineSeconds: 1, template: {spec: {schedulerName: missing}}",
		"--timeout=10m", "--timeout 1s") // testdata/step does not replace this form
	tr := newTrial(t, r, injection{})
	if tr.newAttempt("deploy").run(r.stages) {
		t.Error("the deploy has succeeded")
	}
	job := fixture.In(t, testEnv.Client(), tr.lock.Namespace).AwaitJob("migrate", "finished", fixture.Finished)
	if reason := workload.Decision(job).Reason; reason != batchv1.JobReasonDeadlineExceeded {
		t.Errorf("the Job has ended with the reason %s", reason)
	}
	isFree, err := tr.competitorHolds(t.Context())
	if err != nil || !isFree {
		t.Errorf("the competitor has the environment: %t, with error %v", isFree, err)
	}
}
