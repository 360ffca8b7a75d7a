package jobs

import (
	"maps"
	"math/rand/v2"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomTemplate returns a valid Job whose pods run until the file end exists.
func randomTemplate(r *rand.Rand, end string) batchv1.JobTemplateSpec {
	labels := func() map[string]string {
		return oneOf(r, nil, map[string]string{"app": "a"}, map[string]string{"app": "a", "tier": ""})
	}
	annotations := func() map[string]string { return oneOf(r, nil, map[string]string{"example.com/note": "a~b/c"}) }
	variables := func() []corev1.EnvVar {
		return oneOf(r, nil, []corev1.EnvVar{{Name: "A", Value: "a"}, {Name: "B", Value: "$(A)"}})
	}
	wait := `trap "exit $2" TERM; until [ -e "$0" ]; do sleep 0.3; done; exit $1`
	container := func(name string, command ...string) corev1.Container {
		return corev1.Container{Name: name, Image: "example.com/work", Command: command, Env: variables()}
	}
	t := batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels(), Annotations: annotations()}}
	s, exitCode := &t.Spec, oneOf(r, "0", "0", "0", "1")
	s.Template.ObjectMeta = metav1.ObjectMeta{Labels: labels(), Annotations: annotations()}
	s.Template.Spec = corev1.PodSpec{
		RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(5)),
		Containers: []corev1.Container{container("main", "sh", "-c", wait, end, exitCode, "1")},
	}
	sidecar := container("sidecar", "sleep", "1000")
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	s.Template.Spec.InitContainers = oneOf(r, nil, []corev1.Container{container("init", "true")}, []corev1.Container{sidecar})
	s.Suspend, s.ActiveDeadlineSeconds = oneOf(r, nil, new(false)), oneOf(r, nil, new(int64(3600)))
	if exitCode != "0" {
		s.BackoffLimit = new(int32(0))
		return t
	}
	switch r.IntN(4) {
	case 0:
		s.Completions, s.Parallelism = new(int32(2)), new(int32(2))
	case 1:
		s.Completions, s.Parallelism, s.CompletionMode = new(int32(2)), new(int32(2)), new(batchv1.IndexedCompletion)
	case 2:
		s.Parallelism = new(int32(1))
	}
	s.PodReplacementPolicy = oneOf(r, nil, nil, new(batchv1.Failed), new(batchv1.TerminatingOrFailed))
	if s.PodReplacementPolicy == nil && r.IntN(3) == 0 {
		s.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
			Action:          batchv1.PodFailurePolicyActionIgnore,
			OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}},
		}}}
	}
	// With any other policy, it depends on timing whether Kubernetes counts exit code 0 after SIGTERM as a success.
	if s.PodFailurePolicy != nil || ptr.Deref(s.PodReplacementPolicy, "") == batchv1.Failed {
		s.Template.Spec.Containers[0].Command[5] = "0"
	}
	return t
}

// placement is where a CronJob's manifest has the annotation.
type placement struct{ metadata, jobTemplate bool }

func withAnnotation(annotations map[string]string, key string, add bool) map[string]string {
	if !add {
		return annotations
	}
	all := map[string]string{key: "ledger"}
	maps.Copy(all, annotations)
	return all
}

// manifest returns the object as the author of one twin writes it.
func (p *jobPair) manifest(s variant) client.Object {
	t := p.template.DeepCopy()
	if p.kind == "Job" {
		t.Name, t.Namespace, t.Annotations = "work", s.namespace, withAnnotation(t.Annotations, s.annotation, true)
		return &batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}, ObjectMeta: t.ObjectMeta, Spec: t.Spec}
	}
	t.Annotations = withAnnotation(t.Annotations, s.annotation, p.jobTemplate)
	return &batchv1.CronJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: "batch/v1", Kind: "CronJob"},
		ObjectMeta: metav1.ObjectMeta{Name: "work", Namespace: s.namespace, Annotations: withAnnotation(nil, s.annotation, p.metadata)},
		Spec:       batchv1.CronJobSpec{Schedule: "0 0 1 1 *", Suspend: new(true), JobTemplate: *t},
	}
}
