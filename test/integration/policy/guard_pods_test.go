package policy

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func TestGuardPods_RejectsChangesToLockMetadata(t *testing.T) {
	job := runningJob(t, newNamespace(t))
	pod := podsOf(t, job)[0]
	const known = ": cannot be changed, because DistLock uses it to track gated pods"
	for _, c := range []change{
		{"its controller-uid is taken off", false, `{"metadata": {"labels": {"batch.kubernetes.io/controller-uid": null}}}`, "metadata.labels[batch.kubernetes.io/controller-uid]" + known},
		{"its controller-uid is taken off through its status", true, `{"metadata": {"labels": {"batch.kubernetes.io/controller-uid": null}}}`, "metadata.labels[batch.kubernetes.io/controller-uid]" + known},
		{"its old controller-uid is changed", false, `{"metadata": {"labels": {"controller-uid": "x"}}}`, "metadata.labels[controller-uid]" + known},
		{"its label is taken off", false, `{"metadata": {"labels": {"distlock.dev/gated": null}}}`, "metadata.labels[distlock.dev/gated]" + known},
		{"its label is taken off through its status", true, `{"metadata": {"labels": {"distlock.dev/gated": null}}}`, "metadata.labels[distlock.dev/gated]" + known},
		// The order of the removed labels does not matter.
		{"label and controller-uid are removed together", false, `{"metadata": {"labels": {"distlock.dev/gated": null, "batch.kubernetes.io/controller-uid": null}}}`, "metadata.labels[distlock.dev/gated]"},
		{"controller-uid and label are removed together", false, `{"metadata": {"labels": {"distlock.dev/gated": null, "batch.kubernetes.io/controller-uid": null}}}`, "metadata.labels[batch.kubernetes.io/controller-uid]"},
		{"its token is changed", false, `{"metadata": {"annotations": {"distlock.dev/fencing-token": "8"}}}`, "metadata.annotations[distlock.dev/fencing-token]" + known},
		{"its token is changed through its status", true, `{"metadata": {"annotations": {"distlock.dev/fencing-token": "8"}}}`, "metadata.annotations[distlock.dev/fencing-token]" + known},
		{"its token is taken off", false, `{"metadata": {"annotations": {"distlock.dev/fencing-token": null}}}`, "metadata.annotations[distlock.dev/fencing-token]" + known},
		{"its lock is changed", false, `{"metadata": {"annotations": {"distlock.dev/lock": "other"}}}`, "metadata.annotations[distlock.dev/lock]" + known},
		{"it is labelled otherwise", false, `{"metadata": {"labels": {"team": "a"}}}`, ""},
		{"it is annotated otherwise", false, `{"metadata": {"annotations": {"example.com/x": "y"}}}`, ""},
		{"its status changes", true, `{"status": {"phase": "Succeeded"}}`, ""},
	} {
		c.try(t, author, &pod)
	}
	change{"by the controller", false, `{"metadata": {"annotations": {"distlock.dev/fencing-token": "8"}}}`, ""}.try(t, controller, &pod)
}

// A pod cannot be made part of a gated Job later.
func TestGuardPods_CannotBecomeGated(t *testing.T) {
	pod := newPod(newNamespace(t))
	fixture.Must(t, author.Create(t.Context(), pod))
	for _, c := range []change{
		{"the label is added", false, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "metadata.labels[distlock.dev/gated]"},
		{"the label is added through its status", true, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "metadata.labels[distlock.dev/gated]"},
		{"another label is added", false, `{"metadata": {"labels": {"team": "a"}}}`, ""},
	} {
		c.try(t, author, pod)
	}
}

// These subresources are not guarded, because they change no metadata.
func TestGuardPods_Subresources(t *testing.T) {
	// The test node would reject any resize, so use another scheduler.
	job := runningJob(t, newNamespace(t), spec(func(s *batchv1.JobSpec) { s.Template.Spec.SchedulerName = "nobody" }))
	pod := podsOf(t, job)[0]
	for _, sub := range []string{"ephemeralcontainers", "resize"} {
		t.Run(sub, func(t *testing.T) {
			changed := pod.DeepCopy()
			changed.ResourceVersion = ""
			changed.Labels["distlock.dev/gated"] = "false"
			err := author.SubResource(sub).Update(t.Context(), changed, client.DryRunAll)
			if byWebhook && sub == "resize" && apierrors.IsNotFound(err) {
				t.Skip("needs Kubernetes 1.33 or later, for pods/resize")
			}
			fixture.Must(t, err)
			if got := changed.Labels["distlock.dev/gated"]; got != "true" {
				t.Errorf("the label is %q", got)
			}
		})
	}
}

func newPod(namespace string) *corev1.Pod {
	pod := &corev1.Pod{Spec: newTemplate().Spec.Template.Spec}
	pod.GenerateName, pod.Namespace = "pod-", namespace
	return pod
}
