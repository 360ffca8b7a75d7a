package diagnosis

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func TestAHolderIsStuckOnlyIfItsJobCannotRun(t *testing.T) {
	waiting := func(reason string) []corev1.Pod {
		return []corev1.Pod{{Status: corev1.PodStatus{InitContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}}}}}}
	}
	unschedulable := []corev1.Pod{{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: "Unschedulable", Message: "no nodes"}}}}}
	for name, c := range map[string]struct {
		status batchv1.JobStatus
		pods   []corev1.Pod
		want   string
	}{
		"image pull":              {batchv1.JobStatus{Active: 1}, waiting("ImagePullBackOff"), "ImagePullBackOff"},
		"unschedulable":           {batchv1.JobStatus{Active: 1}, unschedulable, "Unschedulable: no nodes"},
		"no pod":                  {batchv1.JobStatus{}, nil, "the Job has no pod"},
		"starting":                {batchv1.JobStatus{Active: 1}, waiting("ContainerCreating"), ""},
		"succeeded, not Complete": {batchv1.JobStatus{Succeeded: 1}, nil, ""},
		"succeeded, not counted":  {batchv1.JobStatus{UncountedTerminatedPods: &batchv1.UncountedTerminatedPods{Succeeded: []types.UID{"p"}}}, nil, ""},
	} {
		b := Holder{Hold: v1alpha1.Hold{Ref: protocol.JobRef("a", "x")}, Held: time.Hour, Job: &batchv1.Job{Status: c.status}, Pods: c.pods}.Blocker(time.Now())
		if stuck := len((&Usage{}).Stuck(b)) > 0; stuck != (c.want != "") || stuck != (b.Detail != "") || !strings.Contains(b.Detail, c.want) {
			t.Errorf("%s: got %+v, want %q", name, b, c.want)
		}
	}
}

func TestAnEventIdentifiesItsHoldByAnnotationOrByAnOlderMessage(t *testing.T) {
	want := EventHold{Token: 7, Mode: v1alpha1.Exclusive}
	for _, e := range []*corev1.Event{{ObjectMeta: metav1.ObjectMeta{Annotations: want.Annotations()}}, {Message: "Holds DistLock a with fencing token 7"}} {
		if got := HoldOf(e); got != want {
			t.Errorf("%v: got %#v", e, got)
		}
	}
}
