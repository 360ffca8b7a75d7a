package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	tokenPath  = "metadata.annotations['distlock.dev/fencing-token']"
	gatedEnv   = "DISTLOCK_NAME=nightly DISTLOCK_FENCING_TOKEN=" + tokenPath + " DISTLOCK_SLOT=metadata.annotations['distlock.dev/slot']"
	copyOfAPod = "this is a copy of a gated Job's pod"
)

// environments describes the variables of each container.
func environments(pod corev1.PodSpec) string {
	var containers []string
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		text := c.Name + ":"
		for _, e := range c.Env {
			if e.ValueFrom != nil {
				e.Value = e.ValueFrom.FieldRef.FieldPath
			}
			text += fmt.Sprintf(" %s=%s", e.Name, e.Value)
		}
		containers = append(containers, text)
	}
	return strings.Join(containers, "; ")
}

// podOf returns the pod that the Job controller would create once the Job has a token.
func podOf(job *batchv1.Job) *corev1.Pod {
	template := job.Spec.Template.DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace, pod.GenerateName, pod.Annotations[v1alpha1.TokenAnnotation] = job.Namespace, "pod-", "7"
	return pod
}

func createAsJobController(t *testing.T, pod *corev1.Pod) error {
	t.Helper()
	return author.Create(t.Context(), pod, client.DryRunAll, client.FieldOwner("kube-controller-manager"))
}

func TestGatePods_EveryContainerGetsTheVariablesFirst(t *testing.T) {
	job := runningJob(t, newNamespace(t), initContainer(), variables(corev1.EnvVar{Name: "A", Value: "$(DISTLOCK_NAME)"}), func(j *batchv1.JobTemplateSpec) {
		j.Spec.Template.Spec.SchedulerName = "nobody"
	})
	if got, want := environments(podsOf(t, job)[0].Spec), "init: "+gatedEnv+"; main: "+gatedEnv+" A=$(DISTLOCK_NAME)"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestGatePods_InjectedSidecar(t *testing.T) {
	startWebhook(t)
	pod := podOf(waitingJob(t, newNamespace(t), labelPods(sabotageLabel, "injects")))
	fixture.Must(t, createAsJobController(t, pod))
	if got, want := environments(pod.Spec), "main: "+gatedEnv+"; proxy: "+gatedEnv; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestCheckSkew_PodWithoutItsToken(t *testing.T) {
	startWebhook(t)
	pod := podOf(waitingJob(t, newNamespace(t), labelPods(sabotageLabel, "strips")))
	expect(t, createAsJobController(t, pod), "env[DISTLOCK_FENCING_TOKEN]: was not set by the DistLock gate")
}

func TestCheckPods_Copies(t *testing.T) {
	original := podsOf(t, runningJob(t, newNamespace(t)))[0]
	service := []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: "tenant", UID: "1", Controller: new(true)}}
	replicaSet := []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "copies", UID: "1", Controller: new(true)}}
	for name, c := range map[string]struct {
		metav1.ObjectMeta
		want string
	}{
		"kubectl replace --force":          {metav1.ObjectMeta{Labels: original.Labels, Annotations: original.Annotations, OwnerReferences: original.OwnerReferences}, copyOfAPod},
		"with managedFields":               {metav1.ObjectMeta{Labels: original.Labels, Annotations: original.Annotations, OwnerReferences: original.OwnerReferences, ManagedFields: original.ManagedFields}, copyOfAPod},
		"kubectl debug --keep-annotations": {metav1.ObjectMeta{Annotations: original.Annotations}, "omit --keep-annotations"},
		"kubectl debug, without a token":   {metav1.ObjectMeta{}, ""},
		"another controller's pod":         {metav1.ObjectMeta{Annotations: original.Annotations, OwnerReferences: replicaSet}, copyOfAPod},
		"a virtual cluster's host pod":     {metav1.ObjectMeta{Labels: original.Labels, Annotations: original.Annotations, OwnerReferences: service}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{ObjectMeta: *c.DeepCopy(), Spec: *original.Spec.DeepCopy()}
			pod.Namespace, pod.Name = original.Namespace, "copy"
			expect(t, author.Create(t.Context(), pod, client.DryRunAll), c.want)
		})
	}
}

const plainPod = "metadata.annotations[distlock.dev/lock]: has no effect on a pod, which would run without the lock; use a Job"

// A pod that names a lock is rejected, unless it is of a kind that often shares the annotations of a Job.
func TestCheckPods_PlainPod(t *testing.T) {
	ownedBy := func(apiVersion, kind string) []metav1.OwnerReference {
		return []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: "owner", UID: "1", Controller: new(true)}}
	}
	for name, c := range map[string]struct {
		restart    corev1.RestartPolicy
		owners     []metav1.OwnerReference
		hook, want string
	}{
		"kubectl run":            {restart: corev1.RestartPolicyNever, want: plainPod},
		"restarted on failure":   {restart: corev1.RestartPolicyOnFailure, want: plainPod},
		"Tekton":                 {restart: corev1.RestartPolicyNever, owners: ownedBy("tekton.dev/v1", "TaskRun"), want: plainPod},
		"Volcano's kind of Job":  {restart: corev1.RestartPolicyNever, owners: ownedBy("batch.volcano.sh/v1alpha1", "Job"), want: plainPod},
		"a Helm hook":            {restart: corev1.RestartPolicyNever, hook: "pre-upgrade", want: plainPod},
		"the default policy":     {want: plainPod},
		"a server":               {restart: corev1.RestartPolicyAlways, owners: ownedBy("apps/v1", "ReplicaSet")},
		"an ungated Job's":       {restart: corev1.RestartPolicyNever, owners: ownedBy("batch/v1", "Job")},
		"a virtual cluster's":    {restart: corev1.RestartPolicyNever, owners: ownedBy("v1", "Service")},
		"a Helm test":            {restart: corev1.RestartPolicyNever, hook: "test"},
		"a Helm test, old style": {restart: corev1.RestartPolicyNever, hook: "test-success"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: newTemplate().Spec.Template.Spec}
			pod.ObjectMeta = metav1.ObjectMeta{Namespace: "default", Name: "task", OwnerReferences: c.owners}
			pod.Spec.RestartPolicy = c.restart
			expect(t, author.Create(t.Context(), pod.DeepCopy(), client.DryRunAll), "")
			pod.Annotations = map[string]string{"distlock.dev/lock": "nightly"}
			if c.hook != "" {
				pod.Annotations["helm.sh/hook"] = c.hook
			}
			expect(t, author.Create(t.Context(), pod, client.DryRunAll), c.want)
		})
	}
}

// Volcano repeats a pod's annotations in its Binding.
func TestPodBinding_WithAnnotationsIsAdmitted(t *testing.T) {
	pod := podsOf(t, runningJob(t, newNamespace(t), spec(func(s *batchv1.JobSpec) { s.Template.Spec.SchedulerName = "volcano" })))[0]
	binding := &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name, Annotations: maps.Clone(pod.Annotations)},
		Target:     corev1.ObjectReference{Kind: "Node", Name: "local"},
	}
	expect(t, author.SubResource("binding").Create(t.Context(), &pod, binding, client.DryRunAll), "")
}

// An assigned slot replaces a container's own DISTLOCK_SLOT. Without one, the container keeps its default.
func TestGatePods_AssignedSlotWins(t *testing.T) {
	own := corev1.EnvVar{Name: v1alpha1.SlotEnv, Value: "pixel"}
	job := waitingJob(t, newNamespace(t), variables(own), initContainer(own))
	for slot, want := range map[string]string{"iphone": gatedEnv, "": "DISTLOCK_NAME=nightly DISTLOCK_FENCING_TOKEN=" + tokenPath + " DISTLOCK_SLOT=pixel"} {
		pod := podOf(job)
		if slot != "" {
			pod.Annotations[v1alpha1.SlotAnnotation] = slot
		}
		fixture.Must(t, createAsJobController(t, pod))
		if got := environments(pod.Spec); got != "init: "+want+"; main: "+want {
			t.Errorf("with the slot %q, got %s\nwant %s", slot, got, want)
		}
	}
}

// Each container of a pod with a scheduled time gets that time, unless it has its own variable, however long its env is.
func TestGatePods_ScheduledTime(t *testing.T) {
	own := corev1.EnvVar{Name: v1alpha1.ScheduledTimeEnv, Value: "mine"}
	long := make([]corev1.EnvVar, 1025)
	for i := range long {
		long[i].Name = fmt.Sprint("V", i)
	}
	plain := podOf(waitingJob(t, newNamespace(t)))
	gated := plain.DeepCopy()
	fixture.Must(t, createAsJobController(t, gated))
	for name, c := range map[string]struct {
		env  []corev1.EnvVar
		want string
	}{
		"no variables":            {want: pastTime},
		"the other variables":     {env: gated.Spec.Containers[0].Env, want: pastTime},
		"its own":                 {env: []corev1.EnvVar{own}, want: own.Value},
		"a long env":              {env: long, want: pastTime},
		"a long env with its own": {env: append(slices.Clone(long), own), want: own.Value},
	} {
		pod := plain.DeepCopy()
		pod.Annotations[v1alpha1.ScheduledTimeAnnotation] = pastTime
		pod.Spec.Containers[0].Env = slices.Clone(c.env)
		fixture.Must(t, createAsJobController(t, pod))
		values := map[string]string{}
		for _, e := range pod.Spec.Containers[0].Env { // the last definition wins
			values[e.Name] = e.Value
		}
		if got := values[v1alpha1.ScheduledTimeEnv]; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
