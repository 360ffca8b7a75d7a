package policy

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// sabotageLabel selects the mutation that the test webhook applies to a Job or CronJob.
const sabotageLabel = "example.com/sabotage"

// sabotages lists mutations that may follow the gate, and the rejection that each must cause.
var sabotages = map[string]struct {
	job  func(*batchv1.Job)
	want string
}{
	"starts-the-job":  {func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(false) }, "spec.suspend: must be true"},
	"forgets-suspend": {func(j *batchv1.Job) { j.Spec.Suspend = nil }, "spec.suspend: must be true"},
	"replaces-early": {func(j *batchv1.Job) {
		j.Spec.PodReplacementPolicy = ptr.To(batchv1.TerminatingOrFailed)
	}, "spec.podReplacementPolicy: must be Failed"},
	"takes-the-label":      {func(j *batchv1.Job) { delete(j.Labels, "distlock.dev/gated") }, "metadata.labels[distlock.dev/gated]: must be set"},
	"changes-the-label":    {func(j *batchv1.Job) { j.Labels["distlock.dev/gated"] = "false" }, "metadata.labels[distlock.dev/gated]: must be true"},
	"takes-the-pods-label": {func(j *batchv1.Job) { delete(j.Spec.Template.Labels, "distlock.dev/gated") }, "spec.template.metadata.labels[distlock.dev/gated]: must be true"},
	"takes-the-pods-lock":  {func(j *batchv1.Job) { j.Spec.Template.Annotations = nil }, "spec.template.metadata.annotations[distlock.dev/lock]: must match metadata.annotations"},
	"forges-the-token": {func(j *batchv1.Job) {
		j.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "DISTLOCK_FENCING_TOKEN", Value: "7"}}
	}, "spec.template.spec.containers[].env[DISTLOCK_FENCING_TOKEN]: set by DistLock"},
}

// A webhook runs after all mutating policies, and again after their reinvocation, so its changes are always applied
// last.
func TestOtherAdmission_WebhookCannotUndoGate(t *testing.T) {
	startWebhook(t)
	for name, s := range sabotages {
		t.Run(name, func(t *testing.T) {
			expect(t, author.Create(t.Context(), newJob("default", locked, label(sabotageLabel, name)), client.DryRunAll), s.want)
		})
	}
}

// Kueue can give a suspended Job its default queue after the gate has seen the Job.
func TestOtherAdmission_WebhookAddsQueue(t *testing.T) {
	startWebhook(t)
	suspended := spec(func(s *batchv1.JobSpec) { s.Suspend = new(true) })
	for how, want := range map[string]string{"queues": "", "nothing": v1alpha1.HeldBackByManifest} {
		job := newJob("default", locked, suspended, label(sabotageLabel, how))
		fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
		if got := job.Annotations[v1alpha1.RejectedAnnotation]; got != want {
			t.Errorf("%s: the Job has the mark %q, want %q", how, got, want)
		}
	}
}

// The gate is not called again if it was not called before.
func TestOtherAdmission_WebhookAddsAnnotation(t *testing.T) {
	startWebhook(t)
	expect(t, author.Create(t.Context(), newJob("default", label(sabotageLabel, "annotates")), client.DryRunAll), "label the namespace with "+v1alpha1.InjectedLocksLabel+"=true")
	cron := newCronJob("default")
	cron.Labels = map[string]string{sabotageLabel: "annotates"}
	expect(t, author.Create(t.Context(), cron, client.DryRunAll), "spec.jobTemplate.spec.template.metadata.annotations: must have")
}

func TestGateLateJobs_InjectedAnnotation(t *testing.T) {
	startWebhook(t)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "injected-", Labels: map[string]string{v1alpha1.InjectedLocksLabel: "true"}}}
	fixture.Must(t, admin.Create(t.Context(), ns))
	for name, e := range map[string]edit{"injected": label(sabotageLabel, "annotates"), "written by the author": locked} {
		job := newJob(ns.Name, e)
		fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
		if missing := gateMissing(job); missing != nil {
			t.Errorf("%s: the Job lacks %v", name, missing)
		}
	}
	other := newJob(ns.Name)
	fixture.Must(t, author.Create(t.Context(), other, client.DryRunAll))
	if *other.Spec.Suspend || len(other.Labels) != 1 {
		t.Errorf("an unrelated Job was changed: %+v", other)
	}
}

// A webhook cannot remove the annotation from a job template.
func TestOtherAdmission_WebhookRemovesTemplateAnnotation(t *testing.T) {
	startWebhook(t)
	cron := newCronJob("default")
	cron.Annotations = map[string]string{"distlock.dev/lock": "nightly"}
	cron.Labels = map[string]string{sabotageLabel: "ungates"}
	expect(t, author.Create(t.Context(), cron, client.DryRunAll), "spec.jobTemplate.spec.template.metadata.annotations: must have")
}

// Mutating policies run in any order. Whichever comes last, no Job may have the
// annotation without being gated.
func TestOtherAdmission_MutatingPolicyCannotBypassGate(t *testing.T) {
	env.RequireMutatingPolicies(t, controlPlane)
	for _, s := range []struct {
		name, mutation, reinvocation string
		edits                        []edit
	}{
		{"starts-jobs", "Object{spec: Object.spec{suspend: false}}", "Never", []edit{locked}},
		{"starts-jobs-again", "Object{spec: Object.spec{suspend: false}}", "IfNeeded", []edit{locked}},
		{"annotates-jobs", "Object{metadata: Object.metadata{annotations: {'distlock.dev/lock': 'nightly'}}}", "Never", nil},
		{"annotates-jobs-again", "Object{metadata: Object.metadata{annotations: {'distlock.dev/lock': 'nightly'}}}", "IfNeeded", nil},
	} {
		t.Run(s.name, func(t *testing.T) {
			startPolicy(t, s.name, s.mutation, s.reinvocation)
			job := newJob("default", append(s.edits, label(sabotageLabel, s.name))...)
			err := author.Create(t.Context(), job, client.DryRunAll)
			switch {
			case err != nil && (strings.Contains(err.Error(), "spec.suspend: must be true") || strings.Contains(err.Error(), "must be set by the DistLock gate")):
			case err != nil:
				t.Error(err)
			case gateMissing(job) != nil:
				t.Errorf("admitted without %v", gateMissing(job))
			}
		})
	}
}

// startPolicy stores a mutating policy for Jobs with sabotageLabel, and returns when it is
// in effect.
func startPolicy(t *testing.T, name, mutation, reinvocation string) {
	t.Helper()
	const manifests = `
{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicy, metadata: {name: %[1]s}, spec: {
  failurePolicy: Fail, reinvocationPolicy: %[2]s,
  matchConstraints: {
    objectSelector: {matchLabels: {example.com/sabotage: %[1]s}},
    resourceRules: [{apiGroups: [batch], apiVersions: [v1], operations: [CREATE], resources: [jobs]}]},
  mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: %[3]q}}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, metadata: {name: %[1]s}, spec: {policyName: %[1]s}}`
	for m := range strings.SplitSeq(fmt.Sprintf(manifests, name, reinvocation, mutation), "---") {
		o := &unstructured.Unstructured{}
		fixture.Must(t, yaml.Unmarshal([]byte(m), o))
		create(t, o)
	}
	fixture.Must(t, controlPlane.AwaitPolicies(t.Context()))
}

// startWebhook serves a mutating webhook for objects with sabotageLabel, and returns when
// it is in effect. It is called on creation, and for the given operations.
func startWebhook(t *testing.T, operations ...admissionregistrationv1.OperationType) {
	t.Helper()
	server := httptest.NewTLSServer(&admission.Webhook{Handler: admission.HandlerFunc(sabotage)})
	t.Cleanup(server.Close)
	create(t, &admissionregistrationv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "sabotage"},
		Webhooks: []admissionregistrationv1.MutatingWebhook{{
			Name: "sabotage.example.com",
			ClientConfig: admissionregistrationv1.WebhookClientConfig{
				URL:      ptr.To(server.URL),
				CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			},
			Rules: []admissionregistrationv1.RuleWithOperations{{
				Operations: append(operations, admissionregistrationv1.Create),
				Rule:       admissionregistrationv1.Rule{APIGroups: []string{"batch", ""}, APIVersions: []string{"v1"}, Resources: []string{"jobs", "cronjobs", "pods"}},
			}},
			ObjectSelector:          &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: sabotageLabel, Operator: metav1.LabelSelectorOpExists}}},
			SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
			ReinvocationPolicy:      ptr.To(admissionregistrationv1.IfNeededReinvocationPolicy),
			AdmissionReviewVersions: []string{"v1"},
		}},
	})
	err := fixture.Retry(t.Context(), func(ctx context.Context) error {
		job := newJob("default", label(sabotageLabel, "none"))
		if err := author.Create(ctx, job, client.DryRunAll); err != nil {
			return err
		}
		if job.Labels["example.com/seen"] == "" {
			return errors.New("the webhook is not in effect")
		}
		return nil
	})
	fixture.Must(t, err)
}

func create(t *testing.T, o client.Object) {
	t.Helper()
	fixture.Must(t, admin.Create(t.Context(), o))
	t.Cleanup(func() {
		if err := admin.Delete(context.WithoutCancel(t.Context()), o); err != nil {
			t.Error(err)
		}
	})
}

func sabotage(_ context.Context, request admission.Request) admission.Response {
	var meta metav1.PartialObjectMetadata
	if err := json.Unmarshal(request.Object.Raw, &meta); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	how := meta.Labels[sabotageLabel]
	if request.Kind.Kind == "Pod" {
		return mutate(request, func(p *corev1.Pod) { sabotagePod(p, how) })
	}
	if request.Kind.Kind == "CronJob" {
		return mutate(request, func(c *batchv1.CronJob) { sabotageCronJob(c, how) })
	}
	return mutate(request, func(j *batchv1.Job) { sabotageJob(j, how) })
}

func sabotageJob(job *batchv1.Job, how string) {
	job.Labels["example.com/seen"] = "true"
	if how == "annotates" {
		metav1.SetMetaDataAnnotation(&job.ObjectMeta, "distlock.dev/lock", "nightly")
	}
	if how == "queues" && job.Spec.Template.Labels["kueue.x-k8s.io/queue-name"] == "" { // only on the first invocation
		job.Labels["kueue.x-k8s.io/queue-name"] = "default"
	}
	if s, ok := sabotages[how]; ok {
		s.job(job)
	}
}

func sabotagePod(pod *corev1.Pod, how string) {
	switch {
	case how == "injects" && len(pod.Spec.Containers) == 1:
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "proxy", Image: "example.com/proxy"})
	case how == "strips":
		pod.Spec.Containers[0].Env = nil
	}
}

func sabotageCronJob(cron *batchv1.CronJob, how string) {
	switch how {
	case "annotates":
		cron.Annotations = map[string]string{"distlock.dev/lock": "nightly"}
	case "ungates":
		cron.Spec.JobTemplate.Spec.Template.Annotations = nil
	case "labels-pods":
		cron.Spec.JobTemplate.Spec.Template.Labels = map[string]string{"example.com/mesh": "true"}
	}
}

func mutate[T any](request admission.Request, change func(*T)) admission.Response {
	o := new(T)
	if err := json.Unmarshal(request.Object.Raw, o); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	change(o)
	raw, err := json.Marshal(o)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	return admission.PatchResponseFromRaw(request.Object.Raw, raw)
}
