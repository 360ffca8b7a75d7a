package policy

import (
	"encoding/json"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/gate"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	instantiate = "cronjob.kubernetes.io/instantiate"
	pastTime    = "2026-01-01T03:00:00Z"
)

var manually = annotate(instantiate, "manual")

func scheduledFor(at string) edit { return annotate(batchv1.CronJobScheduledTimestampAnnotation, at) }

// A new rerun needs a past time and no supersede group, also when it is applied or adopted. A scheduled run needs neither.
func TestCheckRequest_Rerun(t *testing.T) {
	const badTime = "must be a past time in a rerun"
	future := time.Now().Add(time.Hour).Format(time.RFC3339)
	group := annotate(v1alpha1.SupersedeAnnotation, "sync")
	for name, c := range map[string]struct {
		edits []edit
		want  string
	}{
		"a past time":            {edits: []edit{manually, scheduledFor(pastTime)}},
		"an offset":              {edits: []edit{manually, scheduledFor("2026-01-01T08:30:00+05:30")}},
		"milliseconds":           {edits: []edit{manually, scheduledFor("2026-01-01T03:00:00.000Z")}},
		"a future time":          {edits: []edit{manually, scheduledFor(future)}, want: `"` + future + `" ` + badTime},
		"only a date":            {edits: []edit{manually, scheduledFor("2026-01-01")}, want: badTime},
		"no zone":                {edits: []edit{manually, scheduledFor("2026-01-01T03:00:00")}, want: badTime},
		"no such day":            {edits: []edit{manually, scheduledFor("2026-02-30T03:00:00Z")}, want: badTime},
		"no such hour":           {edits: []edit{manually, scheduledFor("2026-01-01T24:00:00Z")}, want: badTime},
		"no time":                {edits: []edit{manually, scheduledFor("")}, want: badTime},
		"a group":                {edits: []edit{manually, scheduledFor(pastTime), group}, want: `"sync" is not supported in a rerun`},
		"a manual run's group":   {edits: []edit{manually, group}},
		"an early scheduled run": {edits: []edit{scheduledFor(future), group}},
	} {
		t.Run(name, func(t *testing.T) {
			job := newJob("default", append(c.edits, locked)...)
			job.Name = "rerun"
			job.SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind("Job"))
			manifest, err := json.Marshal(job)
			fixture.Must(t, err)
			expect(t, author.Create(t.Context(), job.DeepCopy(), client.DryRunAll), c.want)
			expect(t, author.Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.ApplyPatchType, manifest), client.FieldOwner("gitops"), client.DryRunAll), c.want)
			job.CreationTimestamp = metav1.Now()
			job.Labels[v1alpha1.GatedLabel] = "true"
			expect(t, gate.CheckRequest(t.Context(), job), c.want)
		})
	}
}

// A rerun would inherit its CronJob's group, wherever that is written. The plugin's Job has neither that nor a timeout, and keeps the rest.
func TestGateJobs_RerunOfSupersedingCronJob(t *testing.T) {
	cron := newCronJob(newNamespace(t), annotate(v1alpha1.SupersedeAnnotation, "old"), annotatePods(v1alpha1.SupersedeRunningAnnotation, "true"))
	cron.Annotations = prefixed(annotations{"lock": "a", "wait-timeout": "1h", "mode": "Shared", "supersede": "sync", "supersede-running": "true"})
	fixture.Must(t, author.Create(t.Context(), cron))
	plain := newJob(cron.Namespace, manually, scheduledFor(pastTime))
	plain.Spec = cron.Spec.JobTemplate.Spec
	expect(t, author.Create(t.Context(), plain, client.DryRunAll), "kubectl distlock rerun")

	rerun := workload.NewRerun(cron, time.Now().Add(-time.Hour))
	expectWarningOnCreate(t, "", rerun)
	if got := requestIn(rerun.Annotations); len(got) != 2 || got["lock"] != "a" || got["mode"] != "Shared" {
		t.Errorf("the rerun requests %v", got)
	}
}

// No write changes the time of a rerun, or makes another Job a rerun. Nor can one change whether a manual run is recorded.
func TestGuardJobs_Rerun(t *testing.T) {
	const fixed = "makes a manual run the rerun of that time"
	ns := newNamespace(t)
	annotating := func(key, value string) string { return `{"metadata": {"annotations": {"` + key + `": ` + value + `}}}` }
	otherTime := annotating(batchv1.CronJobScheduledTimestampAnnotation, `"2026-01-02T03:00:00Z"`)
	rerun := waitingJob(t, ns, manually, scheduledFor(pastTime))
	manual := waitingJob(t, ns, manually)
	scheduled := waitingJob(t, ns, scheduledFor(pastTime))
	for _, status := range []bool{false, true} {
		change{name: "another time", status: status, patch: otherTime, want: fixed}.try(t, author, rerun)
		change{name: "no time", status: status, patch: annotating(batchv1.CronJobScheduledTimestampAnnotation, "null"), want: fixed}.try(t, author, rerun)
		change{name: "no longer manual", status: status, patch: annotating(instantiate, "null"), want: fixed}.try(t, author, rerun)
		change{name: "another annotation", status: status, patch: annotating("example.com/note", `"again"`)}.try(t, author, rerun)
		change{name: "a time for a manual run", status: status, patch: otherTime, want: fixed}.try(t, author, manual)
		change{name: "a name of its own", status: status, patch: annotating(v1alpha1.OwnOnceAnnotation, `"report"`), want: immutableMessage}.try(t, author, manual)
		change{name: "a scheduled run as manual", status: status, patch: annotating(instantiate, `"manual"`), want: fixed}.try(t, author, scheduled)
	}
}

// A manual run is recorded only under a name that its CronJob does not have, and otherwise gets a warning. Adoption agrees.
func TestGateJobs_OnceNameOfManualRun(t *testing.T) {
	const always = "kubectl distlock rerun -n "
	once := func(name string) edit { return annotate(v1alpha1.OnceAnnotation, name) }
	for name, c := range map[string]struct {
		own           annotations
		template, run []edit
		work, warning string
	}{
		"plain":                       {own: annotations{"lock": "a", "once": "bill"}, warning: always},
		"the CronJob's name":          {own: annotations{"lock": "a", "once": "bill"}, run: []edit{once("bill")}, warning: always},
		"the template's name":         {template: []edit{locked, once("bill")}, warning: always},
		"an overridden name":          {own: annotations{"lock": "a", "once": "bill"}, template: []edit{once("old")}, warning: always},
		"a copied mark":               {own: annotations{"lock": "a", "once": "bill"}, run: []edit{annotate(v1alpha1.OwnOnceAnnotation, "bill")}, warning: always},
		"another name":                {own: annotations{"lock": "a", "once": "bill"}, run: []edit{once("january")}, work: "january"},
		"a name, and the CronJob not": {own: annotations{"lock": "a"}, run: []edit{once("january")}, work: "january"},
		"no name":                     {own: annotations{"lock": "a"}},
		"a rerun":                     {own: annotations{"lock": "a", "once": "bill"}, run: []edit{scheduledFor(pastTime)}, work: "bill@1767236400"},
	} {
		t.Run(name, func(t *testing.T) {
			cron := newCronJob("default", c.template...)
			cron.Annotations = prefixed(c.own)
			fixture.Must(t, author.Create(t.Context(), cron, client.DryRunAll))
			template := &cron.Spec.JobTemplate
			metav1.SetMetaDataAnnotation(&template.ObjectMeta, instantiate, "manual")
			for _, e := range c.run {
				e(template)
			}
			job := &batchv1.Job{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			job.Namespace = "default"
			job.Name = "run"
			adopted := request.FromJob(workload.WithInheritedRequest(job)).Work
			expectWarningOnCreate(t, c.warning, job)
			if gated := request.FromJob(job).Work; gated != c.work || adopted != c.work {
				t.Errorf("its work is %q, and after adoption %q; want %q", gated, adopted, c.work)
			}
		})
	}
}

// A scheduled run whose jobTemplate has the mark of a manual run is recognized by its author, whatever that calls its field manager.
// k3s and MicroK8s use their own names. Anyone else's Job stays a rerun.
func TestGateJobs_ScheduledRunWithManualMark(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked, manually)
	fixture.Must(t, author.Create(t.Context(), cron))
	for name, c := range map[string]struct {
		user, manager string
		isRerun       bool
	}{
		"the CronJob controller on k3s":   {user: "system:serviceaccount:kube-system:cronjob-controller", manager: "k3s"},
		"a shared account on MicroK8s":    {user: "system:kube-controller-manager", manager: "kubelite"},
		"Kubernetes under another name":   {user: authorUser, manager: "kube-controller-manager"},
		"the plugin":                      {user: authorUser, manager: "kubectl-distlock", isRerun: true},
		"the kubectl that comes with k3s": {user: authorUser, manager: "k3s", isRerun: true},
	} {
		t.Run(name, func(t *testing.T) {
			creator, err := clientWith(rest.ImpersonationConfig{UserName: c.user, Groups: []string{"system:masters"}}, nil)
			fixture.Must(t, err)
			template := cron.Spec.JobTemplate.DeepCopy()
			scheduledFor(pastTime)(template)
			job := &batchv1.Job{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			job.Namespace = cron.Namespace
			job.Name = "run"
			job.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
			fixture.Must(t, creator.Create(t.Context(), job, client.FieldOwner(c.manager), client.DryRunAll))
			if got := request.IsRerun(job); got != c.isRerun {
				t.Errorf("it is a rerun: %t, want %t", got, c.isRerun)
			}
		})
	}
}
