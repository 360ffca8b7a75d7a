package jobs

import (
	"os/exec"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A holder that the Job controller has not reached is only described. Once the controller catches up, that Job runs, and
// another one whose pod is rejected is reported.
func TestJobBacklog_OnlyRejectedPodIsReported_Slow(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	w := fixture.In(t, admin, ns)
	program := env.BuildPlugin(t)
	plugin := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), program, append(args, "--kubeconfig", testEnv.Kubeconfig(), "-n", ns)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ") // describe wraps its lines
	}

	fixture.Must(t, testEnv.ControllerManager.Pause())
	t.Cleanup(func() { fixture.Must(t, testEnv.ControllerManager.Resume()) })
	w.CreateLock("healthy")
	w.CreateLock("rejected")
	w.CreateJob(fixture.Job(ns, "healthy", "healthy", "true"))
	w.CreateJob(fixture.Job(ns, "rejected", "rejected", "true"), func(j *batchv1.Job) { j.Spec.Template.Spec.PriorityClassName = "missing" })
	fixture.Until(t, "describe names the Job controller", func() bool {
		return strings.Contains(plugin("describe", "healthy"), "the Job controller has not started it")
	})
	if out := plugin("list"); strings.Contains(out, "Stuck") || strings.Contains(out, "Warning") {
		t.Errorf("list prints\n%s", out)
	}

	fixture.Must(t, testEnv.ControllerManager.Resume())
	w.AwaitJob("healthy", "complete", fixture.Complete)
	fixture.AwaitEvent(t, admin, ns, "LockHeldUp", "the Job has no pod", client.MatchingFields{"regarding.name": "rejected"})
	var warnings corev1.EventList
	fixture.Must(t, admin.List(t.Context(), &warnings, client.InNamespace(ns), client.MatchingFields{"type": "Warning", "involvedObject.name": "healthy"}))
	for _, e := range warnings.Items {
		t.Errorf("the healthy Job caused the warning %s: %s", e.Reason, e.Message)
	}
}
