package policy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// trigger returns the admitted form of a Job that has only the CronJob's jobTemplate.spec.
func trigger(t *testing.T, cron *batchv1.CronJob) *batchv1.Job {
	t.Helper()
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: cron.Namespace, Name: "manual"}, Spec: *cron.Spec.JobTemplate.Spec.DeepCopy()}
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	return job
}

// A Job that is triggered from a dashboard follows its CronJob's request.
func TestGateJobs_TriggeredFromDashboard(t *testing.T) {
	for place, requestOf := range map[string]func(*batchv1.CronJob) *map[string]string{
		"metadata":    func(c *batchv1.CronJob) *map[string]string { return &c.Annotations },
		"jobTemplate": func(c *batchv1.CronJob) *map[string]string { return &c.Spec.JobTemplate.Annotations },
	} {
		t.Run(place, func(t *testing.T) {
			cron := newCronJob(newNamespace(t))
			fixture.Must(t, author.Create(t.Context(), cron))
			requesting := func(annotations map[string]string) *batchv1.Job {
				patch := client.MergeFrom(cron.DeepCopy())
				*requestOf(cron) = annotations
				fixture.Must(t, author.Patch(t.Context(), cron, patch))
				return trigger(t, cron)
			}
			job := requesting(map[string]string{v1alpha1.LockAnnotation: "nightly", v1alpha1.WaitTimeoutAnnotation: "1d", v1alpha1.OnceAnnotation: "report"})
			if gateMissing(job) != nil || job.Annotations[v1alpha1.WaitTimeoutAnnotation] != "1d" || request.FromJob(job).Work != "" {
				t.Errorf("the manual run lacks %v and has %v", gateMissing(job), job.Annotations)
			}
			job = requesting(map[string]string{v1alpha1.LockAnnotation: "a, b"})
			if job.Annotations[v1alpha1.LockAnnotation] != "a,b" || job.Annotations[v1alpha1.OnceAnnotation] != "" {
				t.Errorf("after a change, the manual run has %v", job.Annotations)
			}
			if job = requesting(nil); *job.Spec.Suspend || len(job.Spec.Template.Annotations) > 0 {
				t.Errorf("after the lock was removed, the manual run has %v", job.Spec.Template.Annotations)
			}
		})
	}
}

// A restored Job queues without its earlier hold.
func TestGateJobs_RestoredJob(t *testing.T) {
	fresh := waitingJob(t, newNamespace(t))
	for key, withState := range map[string]func(string, string) edit{
		v1alpha1.QueuedAtAnnotation: annotate, v1alpha1.RevokedTokenAnnotation: annotate,
		v1alpha1.TokenAnnotation: annotatePods, v1alpha1.SlotAnnotation: annotatePods,
	} {
		job := exported(fresh.DeepCopy())
		job.Name, job.Spec.Suspend = "restored", new(false)
		withState(key, "7")(&batchv1.JobTemplateSpec{ObjectMeta: job.ObjectMeta, Spec: job.Spec})
		fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
		if gateMissing(job) != nil || !maps.Equal(job.Annotations, fresh.Annotations) || !maps.Equal(job.Spec.Template.Annotations, fresh.Spec.Template.Annotations) {
			t.Errorf("with %s, the Job lacks %v and has %v, %v", key, gateMissing(job), job.Annotations, job.Spec.Template.Annotations)
		}
		expect(t, author.Create(t.Context(), newCronJob("default", locked, withState(key, "7")), client.DryRunAll), key+"]: unknown or reserved")
	}
}

// A restored pod is rejected.
func TestCheckPods_RestoredPod(t *testing.T) {
	pod := podsOf(t, runningJob(t, newNamespace(t)))[0]
	pod.ObjectMeta = metav1.ObjectMeta{Namespace: pod.Namespace, Name: "restored", Labels: pod.Labels, Annotations: pod.Annotations}
	expect(t, author.Create(t.Context(), &pod, client.DryRunAll), "would run without the lock; restore or recreate the Job")
}

// A non-canonical request on both a Job and its pod template can be reapplied.
func TestReapply_RequestOnJobAndPodTemplate(t *testing.T) {
	job := newJob("", lock("a, b"), mode("shared"), annotate(v1alpha1.WaitTimeoutAnnotation, "1d"))
	job.APIVersion, job.Kind, job.Name, job.Spec.Template.Annotations = "batch/v1", "Job", "typed", job.Annotations
	manifest, err := json.Marshal(job)
	fixture.Must(t, err)
	file := filepath.Join(t.TempDir(), "job.json")
	fixture.Must(t, os.WriteFile(file, manifest, 0o600))
	for _, side := range []string{"--server-side=false", "--server-side"} {
		ns := newNamespace(t)
		for range 2 {
			out, err := controlPlane.Kubectl(t.Context(), "apply", side, "-n", ns, "-f", file, "-o", `jsonpath={.metadata.generation} {..annotations.distlock\.dev/wait-timeout}`)
			if err != nil || !strings.HasPrefix(string(out), "1 1d 1d") && !strings.HasSuffix(string(out), "\n1 1d 1d") {
				t.Errorf("%s: got %q (%v)", side, out, err)
			}
		}
	}
}

// An empty annotation is accepted unless it might be a lock name.
func TestCheckRequest_EmptyAnnotation(t *testing.T) {
	expect(t, author.Create(t.Context(), newJob("default", locked, annotate("description", "")), client.DryRunAll), "")
	expect(t, author.Create(t.Context(), newJob("default", lock("a,b"), annotate("ticket", "")), client.DryRunAll), "")
	expect(t, author.Create(t.Context(), newJob("default", lock("a"), annotate("description", ""), annotate("b", "")), client.DryRunAll), "[b]: has no value")
	expect(t, author.Create(t.Context(), newJob("default", locked, annotatePods("b", "")), client.DryRunAll), "")
	expect(t, author.Create(t.Context(), newJob("default", lockedPods, annotatePods("b", "")), client.DryRunAll), "spec.template.metadata.annotations[b]: has no value")
}

// Only an interrupted pod is marked as failed.
func TestGatePodStatus_OnlyInterruptedPodFails(t *testing.T) {
	once := annotate(v1alpha1.OnceAnnotation, "schema-42")
	ownPolicy := spec(func(s *batchv1.JobSpec) { s.PodReplacementPolicy = new(batchv1.Failed) })
	ns := newNamespace(t)
	for name, c := range map[string]struct {
		edits             []edit
		deleted, shutDown bool
		exited            string // when the main container was reported to have exited with code 0, while a sidecar was running
		want              corev1.PodPhase
	}{
		"undisturbed":                               {[]edit{once}, false, false, "", corev1.PodSucceeded},
		"deleted":                                   {nil, true, false, "", corev1.PodFailed},
		"the author's own policy":                   {[]edit{ownPolicy}, true, false, "", corev1.PodSucceeded},
		"the same with run-once work":               {[]edit{ownPolicy, once}, true, false, "", corev1.PodFailed},
		"exited before the deletion":                {[]edit{once}, true, false, "before", corev1.PodSucceeded},
		"exited after the deletion":                 {[]edit{once}, true, false, "after", corev1.PodFailed},
		"exit reported before the kubelet's reason": {[]edit{once}, false, true, "before", corev1.PodFailed},
		"run-once work, node shut down":             {[]edit{once}, false, true, "", corev1.PodFailed},
	} {
		job := newJob(ns, append(c.edits, locked)...)
		fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
		pod := &corev1.Pod{ObjectMeta: job.Spec.Template.ObjectMeta, Spec: job.Spec.Template.Spec}
		pod.Namespace, pod.GenerateName, pod.Finalizers, pod.Spec.SchedulerName = ns, "pod-", []string{"example.com/keep"}, "none"
		delete(pod.Annotations, v1alpha1.LockAnnotation) // the pod has no Job, so its lock would be rejected
		fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error { return admin.Create(ctx, pod) }))
		reportExit := func(when string) {
			if c.exited == when {
				fixture.Must(t, admin.Status().Patch(t.Context(), pod, client.RawPatch(types.MergePatchType,
					[]byte(`{"status": {"phase": "Running", "containerStatuses": [{"name": "main", "state": {"terminated": {"exitCode": 0}}}]}}`))))
			}
		}
		reportExit("before")
		if c.deleted {
			fixture.Must(t, admin.Delete(t.Context(), pod))
		}
		reportExit("after")
		patch := client.MergeFrom(pod.DeepCopy())
		pod.Status.Phase = corev1.PodSucceeded
		if c.shutDown {
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: corev1.PodReasonTerminationByKubelet}}
		}
		fixture.Must(t, admin.Status().Patch(t.Context(), pod, patch))
		if pod.Status.Phase != c.want {
			t.Errorf("%s: the phase is %s, want %s", name, pod.Status.Phase, c.want)
		}
	}
}

// An invalid key is rejected with the command that maps it to a lock name.
func TestCheckRequest_InvalidPerKeyName(t *testing.T) {
	expect(t, author.Create(t.Context(), newJob("default", lock("orders.pi_3Mtw")), client.DryRunAll), "kubectl distlock key PARENT KEY")
}

// Manifests in YAML's flow style. A workload takes its own annotations, those of its template, and flowPod.
const (
	flowJob     = "{apiVersion: batch/v1, kind: Job, metadata: {name: x, annotations: {%s}}, spec: {template: {metadata: {annotations: {%s}}, spec: %s}}}"
	flowCronJob = "{apiVersion: batch/v1, kind: CronJob, metadata: {name: x, annotations: {%s}}, spec: {schedule: '@daily', " +
		"jobTemplate: {metadata: {annotations: {%s}}, spec: {template: {spec: %s}}}}}"
	flowPod = "{restartPolicy: Never, containers: [{name: main, image: busybox}]}"
)

// writeManifest writes YAML to a file, and returns its path. kubectl would read a leading brace as JSON.
func writeManifest(t *testing.T, manifest string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "manifest.yaml")
	fixture.Must(t, os.WriteFile(file, []byte("---\n"+manifest), 0o600))
	return file
}

// YAML splits an unquoted list of locks in a flow mapping. In every location and with every kubectl command, that is rejected
// or gets a warning, and a quoted list or an empty description gets neither. The documented exception is kubectl 1.32: if
// an annotation in metadata has no value, its client-side apply sends none of them.
func TestKubectl_UnquotedListOfLocks(t *testing.T) {
	version, err := controlPlane.Kubectl(t.Context(), "version", "--client")
	fixture.Must(t, err)
	isOldKubectl := strings.Contains(string(version), "Client Version: v1.32.")
	for _, c := range []struct {
		annotations string
		hasNull     bool
		want        string
	}{
		{`distlock.dev/lock: a,b, example.com/logs: '[{"to": "\"}"}]'`, true, "[b]: has no value, so it may be part of an unquoted list of locks"},
		{`distlock.dev/lock: "a,b"`, false, ""},
		{`distlock.dev/lock: a, description: `, true, ""},
	} {
		for place, manifest := range map[string]string{
			"Job":          fmt.Sprintf(flowJob, c.annotations, "", flowPod),
			"pod template": fmt.Sprintf(flowJob, "", c.annotations, flowPod),
			"CronJob":      fmt.Sprintf(flowCronJob, c.annotations, "", flowPod),
			"job template": fmt.Sprintf(flowCronJob, "", c.annotations, flowPod),
		} {
			file := writeManifest(t, manifest)
			for _, command := range []string{"create", "apply", "apply --server-side"} {
				t.Run(c.annotations+" in "+place+" with "+command, func(t *testing.T) {
					args := append(strings.Fields(command), "-f", file, "--dry-run=server", "--warnings-as-errors", "-o", "json")
					stored, err := controlPlane.Kubectl(t.Context(), args...)
					dropsLock := isOldKubectl && c.hasNull && command == "apply" && !strings.HasSuffix(place, "template")
					if c.want != "" && !dropsLock {
						if !strings.Contains(fmt.Sprint(err), c.want) {
							t.Errorf("got %v, want %q", err, c.want)
						}
						return
					}
					fixture.Must(t, err)
					if hasLock := strings.Contains(string(stored), v1alpha1.LockAnnotation); hasLock == dropsLock {
						t.Errorf("the object has its lock: got %t, want %t", hasLock, !dropsLock)
					}
				})
			}
		}
	}
}

// The record of a client-side apply outlasts a correction by other means, but the warning does not.
func TestKubectl_UnquotedListCorrectedByAnnotate(t *testing.T) {
	ns := newNamespace(t)
	file := writeManifest(t, fmt.Sprintf(flowCronJob, "", "distlock.dev/lock: a,b", flowPod))
	_, err := controlPlane.Kubectl(t.Context(), "apply", "-n", ns, "-f", file)
	fixture.Must(t, err)
	_, err = controlPlane.Kubectl(t.Context(), "annotate", "-n", ns, "-f", file, "distlock.dev/lock=a,b", "--warnings-as-errors")
	if got := fmt.Sprint(err); !strings.Contains(got, "metadata.annotations has a different value") || strings.Contains(got, "unquoted") {
		t.Errorf("got %s, want only the warning that the job template's lock is ignored", got)
	}
}

// A CronJob's pod template is not its request, so an unquoted copy of a quoted list gets no advice to quote it.
func TestKubectl_UnquotedListInCronJobPodTemplate(t *testing.T) {
	pods := flowPod + ", metadata: {annotations: {distlock.dev/lock: a,b}}"
	file := writeManifest(t, fmt.Sprintf(flowCronJob, "", `distlock.dev/lock: "a,b"`, pods))
	_, err := controlPlane.Kubectl(t.Context(), "apply", "-f", file, "--dry-run=server", "--warnings-as-errors")
	if got := fmt.Sprint(err); !strings.Contains(got, "which is ignored") || strings.Contains(got, "unquoted list") {
		t.Errorf("got %s, want only the warning that the pod template's lock is ignored", got)
	}
}

// Searching the largest record of a client-side apply stays within the policy's cost limit.
func TestKubectl_UnquotedListInLargeManifest(t *testing.T) {
	annotations := "distlock.dev/lock: a,b, example.com/padding: " + strings.Repeat("x", 250_000)
	file := writeManifest(t, fmt.Sprintf(flowCronJob, "", annotations, flowPod))
	_, err := controlPlane.Kubectl(t.Context(), "apply", "-f", file, "--dry-run=server", "--warnings-as-errors")
	if !strings.Contains(fmt.Sprint(err), "unquoted list of locks") {
		t.Errorf("got %.500v, want the warning", err)
	}
}

// A forced apply keeps a waiting Job if the empty annotation that it already has would prevent its recreation.
func TestKubectl_ForcedApplyWithEmptyAnnotation(t *testing.T) {
	for _, format := range []string{fmt.Sprintf(flowJob, "%s", "", flowPod), fmt.Sprintf(flowJob, "", "%s", flowPod)} {
		ns := newNamespace(t)
		_, err := controlPlane.Kubectl(t.Context(), "apply", "-n", ns, "-f", writeManifest(t, fmt.Sprintf(format, `distlock.dev/lock: "a,b", c: ""`)))
		fixture.Must(t, err)
		_, err = controlPlane.Kubectl(t.Context(), "apply", "--force", "-n", ns, "-f", writeManifest(t, fmt.Sprintf(format, `distlock.dev/lock: a, c: ""`)))
		if !strings.Contains(fmt.Sprint(err), "annotations[c]: has no value") {
			t.Errorf("got %v, want a rejection of the empty annotation", err)
		}
		fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: "x"}, &batchv1.Job{}))
	}
}

// A plain pod that gets a lock from Kustomize's commonAnnotations is rejected, and the remedy of that message excludes it.
func TestKustomize_PlainPod(t *testing.T) {
	t.Parallel()
	ns, dir := newNamespace(t), t.TempDir()
	awaitServiceAccount(t, ns)
	const common = "commonAnnotations: {distlock.dev/lock: nightly}\n"
	fixture.Must(t, os.CopyFS(dir, fstest.MapFS{
		"pod/pod.yaml":               {Data: []byte("{apiVersion: v1, kind: Pod, metadata: {name: shell}, spec: {containers: [{name: main, image: example.com/main}]}}")},
		"pod/kustomization.yaml":     {Data: []byte("resources: [pod.yaml]")},
		"jobs/job.yaml":              {Data: []byte(storedJob("", ""))},
		"jobs/kustomization.yaml":    {Data: []byte(common + "resources: [job.yaml]")},
		"mistake/kustomization.yaml": {Data: []byte(common + "resources: [../pod]")},
		"remedy/kustomization.yaml":  {Data: []byte("resources: [../jobs, ../pod]")},
	}))
	for name, want := range map[string]string{"mistake": "move the pod to a kustomization without them", "remedy": ""} {
		_, err := controlPlane.Kubectl(t.Context(), "apply", "--dry-run=server", "--kustomize", filepath.Join(dir, name), "--namespace", ns)
		expect(t, err, want)
	}
}

// Kustomize's commonAnnotations put a lock on everything. That is admitted, and a misspelled key is rejected in Jobs and CronJobs.
func TestKustomize_CommonAnnotations(t *testing.T) {
	t.Parallel()
	const others = `
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {schedulerName: none, containers: [{name: main, image: example.com/main}]}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: test, annotations: {helm.sh/hook: test}}, ` + storedPodSpec + "}\n"
	for key, rejections := range map[string]int{"distlock.dev/lock": 0, "distlock.io/lock": 2} {
		ns, dir := newNamespace(t), t.TempDir()
		awaitServiceAccount(t, ns)
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "all.yaml"), []byte(storedJob("", "")+"\n"+storedCronJob("", "", "")+others), 0o600))
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte("commonAnnotations: {"+key+": nightly}\nresources: [all.yaml]"), 0o600))
		for range 2 {
			_, err := controlPlane.Kubectl(t.Context(), "apply", "--force", "--kustomize", dir, "--namespace", ns)
			if strings.Count(fmt.Sprint(err), "denied request") != rejections || rejections == 0 && err != nil {
				t.Errorf("%s: want %d rejections, got %v", key, rejections, err)
			}
		}
	}
}
