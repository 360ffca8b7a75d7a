package policy

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

type annotations = map[string]string

// runOf returns the request of a Job that is created from a CronJob's whole jobTemplate, without the prefix.
// It also checks that adoption would derive the same request.
func runOf(t *testing.T, cron *batchv1.CronJob, edits ...edit) annotations {
	t.Helper()
	template := cron.Spec.JobTemplate.DeepCopy()
	for _, e := range edits {
		e(template)
	}
	job := &batchv1.Job{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	job.Namespace, job.Name = cron.Namespace, "run"
	adopted := requestIn(workload.WithInheritedRequest(job).Annotations)
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	if !maps.Equal(adopted, requestIn(job.Annotations)) {
		t.Errorf("the gate derives %v, and adoption %v", requestIn(job.Annotations), adopted)
	}
	return requestIn(job.Annotations)
}

func requestIn(all annotations) annotations {
	found := annotations{}
	for key, value := range all {
		if name, ok := strings.CutPrefix(key, "distlock.dev/"); ok {
			found[name] = value
		}
	}
	return found
}

func prefixed(short annotations) annotations {
	all := annotations{}
	for name, value := range short {
		all["distlock.dev/"+name] = value
	}
	return all
}

// createByUpdate stores a CronJob with at most the lock of its jobTemplate, and then adds the other annotations. Its own can
// therefore override that lock.
func createByUpdate(t *testing.T, cron *batchv1.CronJob) {
	t.Helper()
	own, jobs := cron.Annotations, cron.Spec.JobTemplate.Annotations
	cron.Annotations = nil
	cron.Spec.JobTemplate.Annotations = nil
	if name, found := jobs[v1alpha1.LockAnnotation]; found {
		cron.Spec.JobTemplate.Annotations = annotations{v1alpha1.LockAnnotation: name}
	}
	fixture.Must(t, author.Create(t.Context(), cron))
	cron.Annotations = own
	cron.Spec.JobTemplate.Annotations = jobs
	fixture.Must(t, author.Update(t.Context(), cron))
}

// The runs follow the latest manifest, whichever layout it replaces.
func TestGateCronJobs_RunsFollowTheManifest(t *testing.T) {
	layouts := []struct{ own, jobs, want annotations }{
		{},
		{own: annotations{"lock": "a"}, want: annotations{"lock": "a"}},
		{jobs: annotations{"lock": "a"}, want: annotations{"lock": "a"}},
		{own: annotations{"lock": "a"}, jobs: annotations{"lock": "a"}, want: annotations{"lock": "a"}},
		{own: annotations{"lock": "a", "mode": "Shared"}, want: annotations{"lock": "a", "mode": "Shared"}},
		{own: annotations{"mode": "Shared"}, jobs: annotations{"lock": "a"}, want: annotations{"lock": "a", "mode": "Shared"}},
		{own: annotations{"lock": "a"}, jobs: annotations{"mode": "Shared"}, want: annotations{"lock": "a", "mode": "Shared"}},
		{own: annotations{"lock": "a"}, jobs: annotations{"lock": "b", "mode": "Shared"}, want: annotations{"lock": "a", "mode": "Shared"}},
		{own: annotations{"lock": "a", "mode": "Exclusive"}, jobs: annotations{"mode": "Shared"}, want: annotations{"lock": "a", "mode": "Exclusive"}},
	}
	ns := newNamespace(t)
	for _, first := range layouts {
		stored := newCronJob(ns)
		stored.Annotations, stored.Spec.JobTemplate.Annotations = prefixed(first.own), prefixed(first.jobs)
		createByUpdate(t, stored)
		for _, next := range layouts {
			cron := stored.DeepCopy()
			cron.Annotations, cron.Spec.JobTemplate.Annotations = prefixed(next.own), prefixed(next.jobs)
			err := author.Update(t.Context(), cron, client.DryRunAll)
			addsIgnoredLock := next.jobs["lock"] == "b" && first.jobs["lock"] != "b"
			if addsIgnoredLock {
				expect(t, err, "is missing from metadata.annotations")
				continue
			}
			fixture.Must(t, err)
			if got := requestIn(cron.Spec.JobTemplate.Annotations); !maps.Equal(got, next.jobs) {
				t.Errorf("%v, then %v: the jobTemplate has %v", first, next, got)
			}
			if got := runOf(t, cron); !maps.Equal(got, next.want) {
				t.Errorf("%v, then %v: a run requests %v", first, next, got)
			}
		}
	}
}

func TestGateJobs_EditedManualRunKeepsItsValues(t *testing.T) {
	cron := newCronJob(newNamespace(t), lock("b"), annotate("distlock.dev/wait-timeout", "1h"))
	cron.Annotations = prefixed(annotations{"lock": "a"})
	createByUpdate(t, cron)
	got := runOf(t, cron, lock("c"), func(j *batchv1.JobTemplateSpec) { delete(j.Annotations, "distlock.dev/wait-timeout") })
	if !maps.Equal(got, annotations{"lock": "c"}) {
		t.Errorf("the run requests %v", got)
	}
}

func TestGateJobs_ManualRunIsNotRunOnce(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked, annotate("distlock.dev/once", "report"))
	fixture.Must(t, author.Create(t.Context(), cron))
	job := &batchv1.Job{ObjectMeta: cron.Spec.JobTemplate.ObjectMeta, Spec: cron.Spec.JobTemplate.Spec}
	job.Namespace, job.Name = cron.Namespace, "monday"
	if work := request.FromJob(workload.WithInheritedRequest(job)).Work; work != "" {
		t.Errorf("if the gate missed it, the run would be recorded as %q", work)
	}
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	if work := request.FromJob(job).Work; work != "" {
		t.Errorf("the run would be recorded as %q", work)
	}
}

// The gate does not copy if-done, whether a CronJob is created with it or gets it later. It therefore reaches no run.
func TestGateCronJobs_IfDoneIsNotCopied(t *testing.T) {
	requested := annotations{"lock": "a", "once": "report"}
	cron := newCronJob(newNamespace(t))
	cron.Annotations = prefixed(requested)
	cron.Annotations["distlock.dev/if-done"] = "Skip"
	fixture.Must(t, author.Create(t.Context(), cron))
	created := cron.Spec.JobTemplate.DeepCopy()
	delete(cron.Annotations, "distlock.dev/if-done")
	fixture.Must(t, author.Update(t.Context(), cron))
	withoutAnnotation := cron.Spec.JobTemplate.DeepCopy()
	cron.Annotations["distlock.dev/if-done"] = "Skip"
	fixture.Must(t, author.Update(t.Context(), cron))
	if !reflect.DeepEqual(created, withoutAnnotation) || !reflect.DeepEqual(created, &cron.Spec.JobTemplate) {
		t.Errorf("the jobTemplate was %+v, then %+v, and then %+v", created, withoutAnnotation, cron.Spec.JobTemplate)
	}
	if got := runOf(t, cron); !maps.Equal(got, requested) {
		t.Errorf("the run requests %v", got)
	}
}

// GitOps tools reapply a manifest that lacks the copied annotations.
func TestReapply_CronJob(t *testing.T) {
	const manifest = `{"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly", "annotations": {"distlock.dev/lock": "a"}},
		"spec": {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "x"}]}}}}}}`
	namespace := newNamespace(t)
	var generations []int64
	for range 3 {
		o := &unstructured.Unstructured{}
		fixture.Must(t, o.UnmarshalJSON([]byte(manifest)))
		o.SetNamespace(namespace)
		fixture.Must(t, author.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(o), client.FieldOwner("gitops")))
		jobs, _, _ := unstructured.NestedStringMap(o.Object, "spec", "jobTemplate", "spec", "template", "metadata", "annotations")
		if jobs["cronjob.distlock.dev/lock"] != "a" {
			t.Fatalf("the pod template's annotations are %v", jobs)
		}
		generations = append(generations, o.GetGeneration())
	}
	if slices.Max(generations) != generations[0] {
		t.Errorf("generations %v", generations)
	}
}

func TestWarnCronJobs_RequestInBothPlaces(t *testing.T) {
	cron := newCronJob(newNamespace(t), lock("a"))
	cron.Annotations = prefixed(annotations{"lock": "a"})
	fixture.Must(t, author.Create(t.Context(), cron))
	for want, own := range map[string]annotations{
		"": {"lock": "a", "mode": "Shared"},
		"spec.jobTemplate.metadata.annotations[distlock.dev/lock]: is ignored": {"lock": "b"},
		"spec.jobTemplate.metadata.annotations still has it":                   nil,
	} {
		var messages warnings
		warned, err := clientWith(rest.ImpersonationConfig{UserName: authorUser}, &messages)
		fixture.Must(t, err)
		next := cron.DeepCopy()
		next.Annotations = prefixed(own)
		fixture.Must(t, warned.Update(t.Context(), next, client.DryRunAll))
		if got := strings.Join(messages.all(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with %v: got the warnings %q, want %q", own, got, want)
		}
	}
}

type warnings struct {
	mu       sync.Mutex
	messages []string
}

func (w *warnings) HandleWarningHeaderWithContext(_ context.Context, _ int, _ string, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages = append(w.messages, text)
}

func (w *warnings) all() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.messages)
}

// The concurrency policy Replace is rejected on a CronJob with a lock.
func TestCheckCronJobs_ReplaceRejected(t *testing.T) {
	const want = "spec.concurrencyPolicy: Replace would delete a waiting Job"
	onCron := func(c *batchv1.CronJob) { c.Annotations = annotations{"distlock.dev/lock": "a"} }
	onJobs := func(c *batchv1.CronJob) { c.Spec.JobTemplate.Annotations = annotations{"distlock.dev/lock": "a"} }
	for _, r := range []struct {
		name     string
		annotate func(*batchv1.CronJob)
		policy   batchv1.ConcurrencyPolicy
		want     string
	}{
		{"Replace, annotated itself", onCron, batchv1.ReplaceConcurrent, want},
		{"Replace, annotated in its jobTemplate", onJobs, batchv1.ReplaceConcurrent, want},
		{"Replace without a lock", func(*batchv1.CronJob) {}, batchv1.ReplaceConcurrent, ""},
		{"Forbid", onCron, batchv1.ForbidConcurrent, ""},
		{"Allow", onCron, batchv1.AllowConcurrent, ""},
		{"the default", onJobs, "", ""},
	} {
		t.Run(r.name, func(t *testing.T) {
			cron := newCronJob(newNamespace(t))
			cron.Spec.ConcurrencyPolicy = r.policy
			r.annotate(cron)
			expect(t, author.Create(t.Context(), cron, client.DryRunAll), r.want)
		})
	}
	t.Run("a change to it later", func(t *testing.T) {
		cron := newCronJob(newNamespace(t))
		onCron(cron)
		fixture.Must(t, author.Create(t.Context(), cron))
		cron.Spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
		expect(t, author.Update(t.Context(), cron), want)
	})
	t.Run("the annotation on a CronJob that has it", func(t *testing.T) {
		cron := newCronJob(newNamespace(t))
		cron.Spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
		fixture.Must(t, author.Create(t.Context(), cron))
		onCron(cron)
		expect(t, author.Update(t.Context(), cron), want)
	})
}

// A new CronJob is rejected if its runs would not acquire a lock that its jobTemplate names.
func TestCheckCronJobs_SecondLock(t *testing.T) {
	const ignored = `spec.jobTemplate.metadata.annotations[distlock.dev/lock]: "b" is missing from metadata.annotations`
	for _, r := range []struct{ own, jobs, want string }{
		{own: "a", jobs: "b", want: ignored},
		{own: "a", jobs: "a, b", want: ignored},
		{own: "other/b", jobs: "b", want: ignored},
		{own: "a", jobs: "a"},
		{own: "a, b", jobs: "b"},
		{own: "a,b", jobs: "b, a"},
		{own: "default/b", jobs: "b"},
		{own: "b", jobs: "default/b"},
	} {
		t.Run(r.own+" and "+r.jobs, func(t *testing.T) {
			cron := newCronJob("default", lock(r.jobs))
			cron.Annotations = prefixed(annotations{"lock": r.own})
			expect(t, author.Create(t.Context(), cron, client.DryRunAll), r.want)
		})
	}
}

// An update is rejected if it adds a lock to the jobTemplate that the runs would not acquire. It can keep one that is already ignored.
func TestCheckCronJobs_SecondLockInUpdate(t *testing.T) {
	const ignored = `"c" is missing from metadata.annotations`
	for name, r := range map[string]struct{ ownBefore, jobsBefore, own, jobs, want string }{
		"added to the jobTemplate":     {ownBefore: "a", own: "a", jobs: "c", want: ignored},
		"changed in the jobTemplate":   {ownBefore: "a", jobsBefore: "a", own: "a", jobs: "c", want: ignored},
		"added beside an ignored lock": {ownBefore: "a", jobsBefore: "b", own: "a", jobs: "b,c", want: ignored},
		"both added":                   {own: "a", jobs: "c", want: ignored},
		"added to both":                {ownBefore: "a", own: "a,c", jobs: "c"},
		"overridden in metadata":       {jobsBefore: "b", own: "a", jobs: "b"},
		"override changed":             {ownBefore: "a", jobsBefore: "b", own: "c", jobs: "b"},
		"ignored locks respelled":      {ownBefore: "a", jobsBefore: "b,c", own: "a", jobs: "c, b"},
		"ignored lock removed":         {ownBefore: "a", jobsBefore: "b,c", own: "a", jobs: "c"},
	} {
		t.Run(name, func(t *testing.T) {
			naming := func(locks string) annotations {
				if locks == "" {
					return nil
				}
				return annotations{v1alpha1.LockAnnotation: locks}
			}
			cron := newCronJob(newNamespace(t))
			cron.Annotations = naming(r.ownBefore)
			cron.Spec.JobTemplate.Annotations = naming(r.jobsBefore)
			createByUpdate(t, cron)
			cron.Annotations = naming(r.own)
			cron.Spec.JobTemplate.Annotations = naming(r.jobs)
			expect(t, author.Update(t.Context(), cron), r.want)
		})
	}
}

// The CronJob is invalid and predates DistLock. The garbage collector must still be able to remove its finalizer.
func TestCheckCronJobs_BeingDeleted(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	cron.Finalizers = []string{"example.com/hold"}
	cron.Annotations = annotations{"distlock.dev/lock": "a"}
	fixture.Must(t, author.Create(t.Context(), cron))
	fixture.Must(t, author.Delete(t.Context(), cron))
	// This is invalid in two ways.
	patch := `{"metadata": {"annotations": {"distlock.dev/unknown": ""}}, "spec": {"concurrencyPolicy": "Replace"}}`
	if err := author.Patch(t.Context(), cron, client.RawPatch(types.MergePatchType, []byte(patch))); err != nil {
		t.Error(err)
	}
	if err := author.Patch(t.Context(), cron, client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"finalizers": null}}`))); err != nil {
		t.Error(err)
	}
}

// A CronJob's lock cannot be changed through its status.
func TestGuardCronJobs_StatusWrite(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	cron.Annotations = annotations{"distlock.dev/lock": "a"}
	fixture.Must(t, author.Create(t.Context(), cron))
	for _, r := range []struct{ name, patch, want string }{
		{"taken off", `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, "metadata.annotations: the distlock.dev/ annotations cannot be changed through cronjobs/status"},
		{"changed", `{"metadata": {"annotations": {"distlock.dev/lock": "b"}}}`, "metadata.annotations: the distlock.dev/ annotations cannot be changed through cronjobs/status"},
		{"another added", `{"metadata": {"annotations": {"distlock.dev/mode": "Shared"}}}`, "metadata.annotations: the distlock.dev/ annotations cannot be changed through cronjobs/status"},
		{"permits added", `{"metadata": {"annotations": {"distlock.dev/permits": "2"}}}`, "metadata.annotations: the distlock.dev/ annotations cannot be changed through cronjobs/status"},
		{"the status itself", `{"status": {"lastScheduleTime": "2026-01-01T00:00:00Z"}}`, ""},
	} {
		t.Run(r.name, func(t *testing.T) {
			err := author.Status().Patch(t.Context(), cron.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(r.patch)), client.DryRunAll)
			expect(t, err, r.want)
		})
	}
}

// Kustomize or another policy can give a run a lock before the gate sees it.
func TestGateJobs_CronJobRunWithInjectedLock(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	cron.Annotations = prefixed(annotations{"lock": "a", "once": "bill"})
	fixture.Must(t, author.Create(t.Context(), cron))
	if got := runOf(t, cron, func(j *batchv1.JobTemplateSpec) { j.Annotations = prefixed(annotations{"lock": "a"}) }); !maps.Equal(got, requestIn(cron.Annotations)) {
		t.Errorf("a manual run with the same lock requests %v", got)
	}
	scheduled := newJob(cron.Namespace, lock("default"), annotate(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T00:00:00Z"))
	scheduled.Spec, scheduled.OwnerReferences = cron.Spec.JobTemplate.Spec, []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	fixture.Must(t, author.Create(t.Context(), scheduled, client.DryRunAll))
	if got := requestIn(scheduled.Annotations); !maps.Equal(got, requestIn(cron.Annotations)) {
		t.Errorf("a scheduled run with a default lock requests %v", got)
	}
}

func TestKeepJobs_ReappliedRunKeepsOverrides(t *testing.T) {
	cron := newCronJob(newNamespace(t), lock("b"))
	cron.Annotations = prefixed(annotations{"lock": "a", "wait-timeout": "1h"})
	createByUpdate(t, cron)
	template := cron.Spec.JobTemplate.DeepCopy()
	job := &batchv1.Job{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	job.Namespace, job.Name = cron.Namespace, "run"
	fixture.Must(t, author.Create(t.Context(), job))
	expectIdempotentApply := job.DeepCopy()
	expectIdempotentApply.ResourceVersion, expectIdempotentApply.Annotations, expectIdempotentApply.Spec.Template.Annotations = "", cron.Spec.JobTemplate.Annotations, cron.Spec.JobTemplate.Spec.Template.Annotations
	fixture.Must(t, author.Update(t.Context(), expectIdempotentApply))
	if !maps.Equal(expectIdempotentApply.Annotations, job.Annotations) || !maps.Equal(expectIdempotentApply.Spec.Template.Annotations, job.Spec.Template.Annotations) {
		t.Errorf("got %v and %v, want %v and %v", expectIdempotentApply.Annotations, expectIdempotentApply.Spec.Template.Annotations, job.Annotations, job.Spec.Template.Annotations)
	}
}
