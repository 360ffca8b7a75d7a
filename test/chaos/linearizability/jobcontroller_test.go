package linearizability

import (
	"context"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// restartStalledJobController restarts kube-controller-manager if it stalls before ctx ends. A fault can make it miss a
// pod's creation, after which it never finishes that Job (TestOutage_JobControllerMissesPod). The restart only
// syncs the Jobs again, so a lock or Job that DistLock has left behind still fails the run.
func (s *testbed) restartStalledJobController(ctx context.Context, t *testing.T) error {
	t.Helper()
	dueSince := map[string]time.Time{}
	for faults.Pause(ctx, time.Second) {
		var jobs batchv1.JobList
		_ = s.Client().List(ctx, &jobs, client.InNamespace(s.namespace)) // awaitCleanup reports a lasting error
		for _, j := range jobs.Items {
			switch since, seen := dueSince[j.Name]; {
			case !isDueToFinish(&j):
			case !seen:
				dueSince[j.Name] = time.Now()
			case time.Since(since) > maxIdleTime:
				t.Logf("restarting the Job controller, which has counted the pod of %s but not finished that Job: %v", j.Name, &j.Status)
				s.ControllerManager.Kill()
				return restart(ctx, s.ControllerManager)
			}
		}
	}
	return nil
}

// isDueToFinish reports whether an unfinished Job's pod was counted. The Jobs of a run need one success and allow no failure.
func isDueToFinish(j *batchv1.Job) bool {
	return !fixture.Finished(j) && j.Status.Succeeded+j.Status.Failed > 0
}
