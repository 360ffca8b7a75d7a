package integration_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A revoked Job's position is on the API server's clock, although the controller's clock has jumped.
func TestRequeue_IgnoresControllerClockJump(t *testing.T) {
	t.Parallel()
	for _, seconds := range []int64{-3600, 3600} {
		ns := namespace(t)
		c := &jumpingClock{}
		startController(t, ns, func(s *settings) { s.clock = c })
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		job := jobOn(t, ns, "revoked", "ledger")
		podOf(t, job)

		c.seconds.Add(seconds)
		revocation := []byte(`[{"op": "add", "path": "/status/holders/0/revokeTime", "value": "2020-01-01T00:00:00.000000Z"}]`)
		fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, revocation)))
		job = untilJob(t, ns, job.Name, "requeued", func(j *batchv1.Job) bool { return j.Annotations[v1alpha1.QueuedAtAnnotation] != "" })
		queuedAt, err := time.Parse(time.RFC3339, job.Annotations[v1alpha1.QueuedAtAnnotation])
		fixture.Must(t, err)
		if off := time.Since(queuedAt); off.Abs() > 10*time.Minute {
			t.Errorf("after a jump by %d seconds, queued-at is off by %s", seconds, off)
		}
	}
}
