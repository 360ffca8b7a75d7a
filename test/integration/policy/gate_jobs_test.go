package policy

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// gateMissing returns which of the gate's marks a Job lacks, for the lock "nightly".
func gateMissing(job *batchv1.Job) []string {
	var missing []string
	check := func(what string, is bool) {
		if !is {
			missing = append(missing, what)
		}
	}
	check("suspend", ptr.Deref(job.Spec.Suspend, false))
	check("podReplacementPolicy", ptr.Deref(job.Spec.PodReplacementPolicy, "") == batchv1.Failed)
	check("label", job.Labels["distlock.dev/gated"] == "true")
	check("template label", job.Spec.Template.Labels["distlock.dev/gated"] == "true")
	check("template annotation", job.Spec.Template.Annotations["distlock.dev/lock"] == "nightly")
	return missing
}

// An annotated Job is gated.
func TestGateJobs_Annotated(t *testing.T) {
	for _, r := range []struct {
		name  string
		edits []edit
	}{
		{"with nothing else", nil},
		{"with an init container", []edit{initContainer()}},
		{"with variables of its own", []edit{variables(corev1.EnvVar{Name: "A", Value: "a"}), initContainer(corev1.EnvVar{Name: "A", Value: "a"})}},
		{"with several containers, some with variables", []edit{
			variables(corev1.EnvVar{Name: "A", Value: "a"}),
			spec(func(s *batchv1.JobSpec) {
				s.Template.Spec.Containers = append(s.Template.Spec.Containers, corev1.Container{Name: "side", Image: "example.com/side"})
			}),
		}},
		{"without any metadata on its pods", []edit{spec(func(s *batchv1.JobSpec) {
			s.Template.Annotations, s.Template.Labels = nil, nil
		})}},
		{"with another lock on its pods", []edit{annotatePods("distlock.dev/lock", "other")}},
		{"started by its author", []edit{spec(func(s *batchv1.JobSpec) { s.Suspend = ptr.To(false) })}},
		{"with replacements during termination", []edit{spec(func(s *batchv1.JobSpec) {
			s.PodReplacementPolicy = ptr.To(batchv1.TerminatingOrFailed)
		})}},
		{"with a manually changed label", []edit{label("distlock.dev/gated", "false"), labelPods("distlock.dev/gated", "false")}},
	} {
		t.Run(r.name, func(t *testing.T) {
			job := newJob("default", append(r.edits, locked)...)
			fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
			if missing := gateMissing(job); missing != nil {
				t.Errorf("lacks %s", strings.Join(missing, ", "))
			}
			if got, want := environments(job.Spec.Template.Spec), environments(newTemplate(r.edits...).Spec.Template.Spec); got != want {
				t.Errorf("the containers have %q, want the author's %q", got, want)
			}
		})
	}
}

// A Job that its author has suspended is held back, and so is a copy that is still suspended. Other suspended Jobs are not.
func TestGateJobs_SuspendedByAuthor(t *testing.T) {
	const queue = "kueue.x-k8s.io/queue-name"
	suspended := spec(func(s *batchv1.JobSpec) { s.Suspend = ptr.To(true) })
	cron := newCronJob(newNamespace(t), locked, suspended)
	fixture.Must(t, author.Create(t.Context(), cron))
	run := newJob(cron.Namespace)
	run.Spec = cron.Spec.JobTemplate.Spec
	heldBack := newJob(cron.Namespace, locked, suspended)
	heldBack.Name = "held-back"
	fixture.Must(t, author.Create(t.Context(), heldBack))
	copyOf := func(mark string, suspend bool) *batchv1.Job {
		job := exported(heldBack.DeepCopy())
		job.Annotations[v1alpha1.RejectedAnnotation] = mark
		job.Spec.Suspend = &suspend
		return job
	}
	const paused = v1alpha1.HeldBackPrefix + "alice: wrong input"
	const suspendedByAuthor = v1alpha1.HeldBackByManifest
	for name, c := range map[string]struct {
		job  *batchv1.Job
		want string
	}{
		"with a lock":                   {job: newJob("default", locked, suspended), want: suspendedByAuthor},
		"with a lock on its pods":       {job: newJob("default", lockedPods, suspended), want: suspendedByAuthor},
		"without a lock":                {job: newJob("default", suspended)},
		"for Kueue":                     {job: newJob("default", locked, suspended, label(queue, "q"))},
		"with the queue on its pods":    {job: newJob("default", locked, suspended, labelPods(queue, "q"))},
		"a copy of a waiting Job":       {job: exported(waitingJob(t, cron.Namespace))},
		"a run of a suspended template": {job: run, want: suspendedByAuthor},
		"a copy that is not suspended":  {job: copyOf(suspendedByAuthor, false)},
		"such a copy of a paused Job":   {job: copyOf(paused, false), want: paused},
		"a copy of a held-back Job":     {job: exported(heldBack), want: suspendedByAuthor},
	} {
		t.Run(name, func(t *testing.T) {
			fixture.Must(t, author.Create(t.Context(), c.job, client.DryRunAll))
			if got := c.job.Annotations[v1alpha1.RejectedAnnotation]; got != c.want {
				t.Errorf("the Job has the mark %q, want %q", got, c.want)
			}
		})
	}
}

// A Job without the annotation is unchanged.
func TestGateJobs_NotAnnotated(t *testing.T) {
	job := newJob("default", initContainer(corev1.EnvVar{Name: "A", Value: "a"}))
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	want := newJob("default", initContainer(corev1.EnvVar{Name: "A", Value: "a"}))
	if !equality.Semantic.DeepEqual(job.Labels, want.Labels) || len(job.Annotations)+len(job.Spec.Template.Annotations) != 0 {
		t.Errorf("labels %v, annotations %v and %v", job.Labels, job.Annotations, job.Spec.Template.Annotations)
	}
	if *job.Spec.Suspend || *job.Spec.PodReplacementPolicy != batchv1.TerminatingOrFailed {
		t.Errorf("suspend %v, podReplacementPolicy %s", *job.Spec.Suspend, *job.Spec.PodReplacementPolicy)
	}
	pod := job.Spec.Template.Spec
	if len(pod.Containers[0].Env) != 0 || len(pod.InitContainers[0].Env) != 1 {
		t.Errorf("variables %v and %v", pod.Containers[0].Env, pod.InitContainers[0].Env)
	}
}

// A Job that is restored from a backup, or copied to another namespace, already has all of the gate's changes.
func TestGateJobs_ExportedJob(t *testing.T) {
	first := newJob(newNamespace(t), locked, mode("Shared"), permits("2"), initContainer(),
		variables(corev1.EnvVar{Name: "A", Value: "$(DISTLOCK_NAME)"}))
	fixture.Must(t, author.Create(t.Context(), first))
	expectIdempotentApply := exported(first)
	fixture.Must(t, author.Create(t.Context(), expectIdempotentApply, client.DryRunAll))
	if got, want := exported(expectIdempotentApply), exported(first); !equality.Semantic.DeepEqual(got, want) {
		t.Errorf("created again as\n%+v\nwas\n%+v", got, want)
	}
}

// exported returns a Job without the fields that the API server has set.
func exported(job *batchv1.Job) *batchv1.Job {
	e := newJob("default")
	e.Annotations, e.Labels = job.Annotations, job.Labels
	e.Spec = *job.Spec.DeepCopy()
	e.Spec.Selector = nil
	for _, l := range []string{"controller-uid", "batch.kubernetes.io/controller-uid", "job-name", "batch.kubernetes.io/job-name"} {
		delete(e.Spec.Template.Labels, l)
	}
	return e
}

// The API server limits the cost of CEL expressions. A Job that is almost too large to be
// stored must stay within the limit.
func TestGateJobs_HugeJob_Slow(t *testing.T) {
	if byWebhook {
		// The cost is the same on every machine, but encoding this Job takes a second of CPU time in each call of the webhook.
		const longestTimeoutSeconds = 30
		setWebhookTimeouts(t, longestTimeoutSeconds)
		defer setWebhookTimeouts(t, policy.WebhookTimeoutSeconds)
	}
	const containers, variables = 100, 100
	huge := spec(func(s *batchv1.JobSpec) {
		s.Template.Spec.Containers = nil
		for c := range containers {
			container := corev1.Container{Name: fmt.Sprintf("c%d", c), Image: "example.com/main"}
			for v := range variables {
				container.Env = append(container.Env, corev1.EnvVar{Name: fmt.Sprintf("SOME_VARIABLE_%d", v), Value: strings.Repeat("x", 40)})
			}
			s.Template.Spec.Containers = append(s.Template.Spec.Containers, container)
		}
	})
	job := newJob("default", locked, huge)
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	if missing := gateMissing(job); missing != nil {
		t.Errorf("lacks %s", strings.Join(missing, ", "))
	}
	expect(t, author.Create(t.Context(), newCronJob("default", locked, huge), client.DryRunAll), "")
	expect(t, createAsJobController(t, podOf(job)), "")
	stored := waitingJob(t, newNamespace(t), huge)
	stored.ResourceVersion, stored.Spec.Suspend = "", new(false)
	expect(t, author.Update(t.Context(), stored, client.DryRunAll), "")
}

func setWebhookTimeouts(t *testing.T, seconds int32) {
	t.Helper()
	configuration := &admissionregistrationv1.MutatingWebhookConfiguration{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Name: policy.WebhookName}, configuration))
	patch := client.StrategicMergeFrom(configuration.DeepCopy())
	for i := range configuration.Webhooks {
		configuration.Webhooks[i].TimeoutSeconds = &seconds
	}
	fixture.Must(t, admin.Patch(t.Context(), configuration, patch))
}

func TestGateJobs_KueueLabelsMoveToThePods(t *testing.T) {
	const queue, priority = "kueue.x-k8s.io/queue-name", "kueue.x-k8s.io/priority-class"
	const limit = "kueue.x-k8s.io/max-exec-time-seconds"
	noLabels := func(j *batchv1.JobTemplateSpec) { j.Labels = nil }
	for name, edits := range map[string][]edit{
		"on the Job":                 {label(queue, "q"), label(priority, "high"), label(limit, "60")},
		"on the pods of a bare Job":  {noLabels, labelPods(queue, "q"), labelPods(priority, "high"), labelPods(limit, "60")},
		"with Kueue's default queue": {label(queue, "default"), labelPods(queue, "q"), label(priority, "high"), label(limit, "60")},
	} {
		t.Run(name, func(t *testing.T) {
			job := waitingJob(t, newNamespace(t), edits...)
			check := func(when string) {
				for key, want := range map[string]string{queue: "q", priority: "high", limit: "60"} {
					if pods := job.Spec.Template.Labels; pods[key] != want || job.Labels[key] != "" {
						t.Errorf("%s, the Job has %v and its pods %v", when, job.Labels, pods)
					}
				}
			}
			check("on creation")
			job.ResourceVersion, job.Labels = "", map[string]string{queue: cmp.Or(newTemplate(edits...).Labels[queue], "q"), priority: "high", limit: "60"}
			delete(job.Spec.Template.Labels, queue)
			delete(job.Spec.Template.Labels, limit)
			fixture.Must(t, author.Update(t.Context(), job))
			check("after the manifest was written back")

			pod := podOf(job)
			expect(t, createAsJobController(t, pod), `the Job names the queue "q", but Kueue did not accept its pod`)
			pod.Labels["kueue.x-k8s.io/managed"] = "true"
			expect(t, createAsJobController(t, pod), "")
		})
	}
}

// An operator assigns its desired fields to the stored Job and writes that back.
func TestKeepJobs_RestoresEachKey(t *testing.T) {
	job := runningJob(t, newNamespace(t), labelPods("app", "test"), annotatePods("example.com/a", "b"), variables(corev1.EnvVar{Name: "A", Value: "a"}))
	patchAs(t, controller, job, `{"metadata": {"annotations": {"distlock.dev/revoked-token": "3"}}}`)
	desired := job.DeepCopy()
	desired.ResourceVersion, desired.Labels, desired.Annotations = "", map[string]string{"app": "test"}, map[string]string{"distlock.dev/lock": "nightly"}
	desired.Spec.Template.Annotations = map[string]string{"example.com/a": "b"}
	desired.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A", Value: "a"}}
	delete(desired.Spec.Template.Labels, "distlock.dev/gated")
	fixture.Must(t, author.Update(t.Context(), desired))
	if !equality.Semantic.DeepEqual(exported(desired), exported(job)) {
		t.Errorf("got\n%+v\nwant\n%+v", exported(desired), exported(job))
	}
	desired.ResourceVersion, desired.Annotations = "", nil
	expect(t, author.Update(t.Context(), desired), "metadata.annotations[distlock.dev/lock]: "+immutableMessage)
}

// A hook that Helm creates gets a default timeout, unless it declares how long it waits, or cannot outlive a rollback.
func TestGateJobs_HelmHook(t *testing.T) {
	hook := annotate("helm.sh/hook", "pre-upgrade")
	deletePolicy := func(value string) edit { return annotate("helm.sh/hook-delete-policy", value) }
	for name, c := range map[string]struct {
		edits   []edit
		manager string
		want    time.Duration
	}{
		"hook":                   {edits: []edit{hook}, want: 270 * time.Second},
		"usual delete policy":    {edits: []edit{hook, deletePolicy("before-hook-creation,hook-succeeded")}, want: 270 * time.Second},
		"usual labels":           {edits: []edit{hook, label("app.kubernetes.io/instance", "shop")}, want: 270 * time.Second},
		"own timeout":            {edits: []edit{hook, annotate(v1alpha1.WaitTimeoutAnnotation, "1h")}, want: time.Hour},
		"if-held":                {edits: []edit{hook, annotate(v1alpha1.IfHeldAnnotation, "Wait")}},
		"deleted on failure":     {edits: []edit{hook, deletePolicy("before-hook-creation, hook-failed")}},
		"created by Flux's Helm": {edits: []edit{hook}, manager: "helm-controller", want: 270 * time.Second},
		"created by Terraform":   {edits: []edit{hook}, manager: "terraform-provider-helm_v3.1.1_x5", want: 270 * time.Second},
		"applied by kubectl":     {edits: []edit{hook}, manager: "kubectl-client-side-apply"},
		"applied by Flux":        {edits: []edit{hook}, manager: "kustomize-controller"},
		"created by Argo CD":     {edits: []edit{hook}, manager: "argocd-controller"},
		"no hook":                {},
		"copy that is no hook":   {edits: []edit{annotate(v1alpha1.HelmHookAnnotation, "true")}},
	} {
		job := newJob("default", append(c.edits, locked)...)
		fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll, client.FieldOwner(cmp.Or(c.manager, "helm"))))
		if got := request.FromJob(job).Timeout; got != c.want {
			t.Errorf("%s: the timeout is %s, want %s", name, got, c.want)
		}
	}
}
