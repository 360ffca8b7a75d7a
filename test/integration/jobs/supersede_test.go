package jobs

import (
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// A successor starts after the canceled Job's pods have terminated.
func TestSupersede_SuccessorWaitsForPods(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns, busy := testEnv.Namespace(t), filepath.Join(t.TempDir(), "busy")
	invariants.Enforce(t, admin, ns)
	fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}}))
	create := func(name, script string) {
		j := newJob(ns, name, "sh", "-c", script, busy)
		j.Annotations[v1alpha1.SupersedeAnnotation], j.Annotations[v1alpha1.SupersedeRunningAnnotation] = "deploy", "true"
		j.Spec.BackoffLimit, j.Spec.Template.Spec.TerminationGracePeriodSeconds = new(int32(0)), new(int64(60))
		fixture.Must(t, admin.Create(t.Context(), j))
	}
	create("old", `trap 'sleep 2; rmdir "$0"; exit 0' TERM; mkdir "$0"; while :; do sleep 0.1; done`)
	fixture.AwaitAny(t, admin, ns, "as expected", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	create("new", `mkdir "$0"`)
	if j := untilJob(t, ns, "new", settled); j.Status.Succeeded != 1 {
		t.Errorf("the successor overlapped the canceled pod: %+v", j.Status)
	}
	if end := invariants.EndOf(untilJob(t, ns, "old", settled)); end.Reason != v1alpha1.ReasonSupersededWhileRunning || !strings.Contains(end.Message, "by Job new ") {
		t.Errorf("the canceled Job ended with %+v", end)
	}
}
