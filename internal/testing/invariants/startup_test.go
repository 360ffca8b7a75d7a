package invariants

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A startup hold may end only once its pod is Ready or has terminated.
func TestCheck_StartupHold(t *testing.T) {
	for name, c := range map[string]struct {
		status     corev1.PodStatus
		violations int
	}{
		"starting":   {corev1.PodStatus{Phase: corev1.PodRunning}, 1},
		"ready":      {corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}, 0},
		"terminated": {corev1.PodStatus{Phase: corev1.PodFailed}, 0},
	} {
		held := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "a", ResourceVersion: "10"}}
		held.Status.Holders = []v1alpha1.Hold{{Owner: "claim/1", FencingToken: 7}}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "web", ResourceVersion: "11"}, Status: c.status}
		exit := &corev1.ContainerStateTerminated{Message: "run 1 acquired DistLock a with fencing token 7"}
		pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: exit}}}
		free := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "a", ResourceVersion: "12"}}
		if found := Check([]Version{{Object: held}, {Object: pod}, {Object: free}}); len(found) != c.violations {
			t.Errorf("%s: %q, want %d violations", name, found, c.violations)
		}
	}
}
