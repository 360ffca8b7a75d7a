package docs

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// As the Job reference states, acquire --no-wait waits for the holder that it causes to yield. The holder's node does not
// respond, so its pod terminates only when the test removes it, after the plugin's limit for a response.
func TestAcquire_NoWaitAwaitsYield_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	text := section(t, read(t, path(t, "docs/locks/time-limits.md")), "Let others pass a Job that cannot start")
	edits := strings.NewReplacer("startTimeoutSeconds: 15", "startTimeoutSeconds: 1", "priorityClassName: removed", "nodeName: silent")
	ns := namespace(t, strings.Split(edits.Replace(firstManifest(t, text)), "---\n")[:2]...)
	fixture.Until(t, "the broken Job has exceeded its start timeout", func() bool {
		var broken batchv1.Job
		fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKey{Namespace: ns, Name: "broken"}, &broken))
		return broken.Status.StartTime != nil && time.Since(broken.Status.StartTime.Time) > 4*time.Second
	})
	shell(t, ns, withPlugin(t, `(sleep 20; kubectl delete pods --all --force) &
kubectl distlock acquire exports --no-wait --for 1m`))
}
