package docs

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// As the Job reference states, acquire --no-wait waits for the holder that it causes to yield.
func TestAcquire_NoWaitAwaitsYield(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	text := section(t, read(t, path(t, "docs/tasks/time-limits.md")), "Let others pass a Job that cannot start")
	objects := strings.Split(strings.Replace(firstManifest(t, text), "startTimeoutSeconds: 15", "startTimeoutSeconds: 1", 1), "---\n")
	ns := namespace(t, objects[:2]...)
	fixture.Until(t, "the broken Job has exceeded its start timeout", func() bool {
		var broken batchv1.Job
		fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKey{Namespace: ns, Name: "broken"}, &broken))
		return broken.Status.StartTime != nil && time.Since(broken.Status.StartTime.Time) > 4*time.Second
	})
	shell(t, ns, withPlugin(t, "kubectl distlock acquire exports --no-wait --for 1m"))
}
