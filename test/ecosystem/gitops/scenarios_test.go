package gitops

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// spellings are requests that are valid but not canonical, and that the gate stores as they are written.
var spellings = []string{
	`@lock: spelled, @wait-timeout: 1d`,
	`@lock: spelled, @wait-timeout: 1d12h, @ahead: 0.5h`,
	`@lock: spelled, @mode: shared, @if-held: WAIT`,
	`@lock: spelled, @mode: SHARED, @if-held: skip`,
	`@lock: spelled, @mode: exclusive`,
	`@lock: spelled, @supersede: deploy, @supersede-running: "False"`,
}

// rewritten are the valid requests that the gate rewrites in a Job, because DISTLOCK_NAME must have no spaces.
var rewritten = []string{`@lock: "spelled, storage"`}

// everything returns every sample and recipe, and a Job and a CronJob for each request. The Jobs also get the annotation force.
func everything(t *testing.T, force string, requests []string) []*unstructured.Unstructured {
	t.Helper()
	samples, err := filepath.Glob(filepath.Join(env.Root(t), "config", "samples", "*.yaml"))
	fixture.Must(t, err)
	var files []string
	for _, path := range samples {
		if filepath.Base(path) != "kustomization.yaml" {
			files = append(files, readFile(t, path))
		}
	}
	for _, recipe := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(env.ExpandedPage(t, "docs/jobs/recipes.md"), -1) {
		files = append(files, recipe[1])
	}
	objects := []*unstructured.Unstructured{lock(t, "spelled", ""), lock(t, "storage", "")}
	for document := range strings.SplitSeq(strings.Join(files, "---\n"), "\n---\n") {
		objects = append(objects, object(t, "%s", document))
	}
	for i, request := range requests {
		name := fmt.Sprint("spelling-", i)
		objects = append(objects, job(t, name, request, 0), cronJob(t, name, request))
	}
	for _, o := range objects {
		if o.GetKind() != "Job" {
			continue
		}
		if o.GetName() == "" { // a tool needs the name to find its Job again
			o.SetName(o.GetGenerateName() + "1")
			o.SetGenerateName("")
		}
		// Pods run as processes, so the programs of their images are missing.
		unstructured.RemoveNestedField(o.Object, "spec", "template", "spec", "initContainers")
		containers, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "template", "spec", "containers")
		containers.([]any)[0].(map[string]any)["command"] = []any{"true"}
		merge(o.Object, fields(t, "metadata: {annotations: {"+force+"}}"))
	}
	return objects
}

// installs checks that the installer converges with the settings for a scope, and then with those for none. It starts the
// controller, and runs the scenario in each installation.
func installs(installer *app, scoped, unscoped string, scenario func(*testing.T)) {
	t := installer.t
	t.Helper()
	shell := func(script string) string { return installer.shell(t, installer.dir, "default", script) }
	shell("kubectl label namespace default locks=enabled")
	outside := installer.createNamespace(t, metav1.ObjectMeta{Name: "outside"})
	generations := func() string {
		return shell(`kubectl get crd,$(kubectl api-resources --api-group=admissionregistration.k8s.io -o name | paste -sd,) \
			-o custom-columns=:.kind,:.metadata.name,:.metadata.generation`)
	}
	for _, settings := range []string{scoped, unscoped} {
		isScoped := settings == scoped
		installer.settings = []string{settings}
		installer.push()
		installer.await(synced)
		if isScoped {
			installer.startController(t)
		}
		probe := job(t, "probe", "@lock: a", 0)
		probe.SetNamespace(outside)
		fixture.Until(t, fmt.Sprint("a Job outside the scope is rejected: ", isScoped), func() bool {
			err := installer.admin.Create(t.Context(), probe.DeepCopy(), client.DryRunAll)
			return (err != nil) == isScoped
		})
		before := generations()
		t.Run(fmt.Sprint("converges with scope=", isScoped), scenario)
		installer.push()
		installer.await(synced)
		if after := generations(); after != before {
			t.Errorf("a further sync changed the installation from\n%s\nto\n%s", before, after)
		}
	}
}

// converges checks that the objects are synced, and that three further syncs start no Job.
func converges(a *app, objects []*unstructured.Unstructured) {
	a.t.Helper()
	a.commit(objects...)
	a.await(synced)
	first := a.jobs()
	// Flux takes a write between its read and its dry run for drift, so the Jobs must be at rest.
	// One recipe's claim is a barrier. Its Job has then finished or waits forever, depending on which was applied first.
	const behindBarrier = "runner-1"
	a.AwaitLock("start", "held by the barrier", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].Ref.Kind == "LockClaim"
	})
	a.AwaitJob("summary-1", "complete", fixture.Complete)
	for name := range first {
		if name != behindBarrier {
			a.AwaitJob(name, "finished", fixture.Finished)
		}
	}
	for range 3 {
		a.commit(objects...)
		a.await(synced)
		if now := a.jobs(); !maps.Equal(now, first) {
			a.t.Fatalf("commit %d changed the Jobs from %v to %v", a.commits, first, now)
		}
	}
}

// waitsForMigration checks that a rollout follows only a migration that has run. migrate commits a Job in such a way that the
// rollout of the returned app depends on it. The first migration times out in the queue, which gives the tool time to be wrong.
func waitsForMigration(a *app, migrate func(name, request string) (dependent *app)) {
	a.t.Helper()
	a.CreateLock("database")
	release := a.hold("database")
	dependent := migrate("late", "@lock: database, @wait-timeout: 15s")
	a.await(failed)
	a.AwaitJob("late", "timed out", fixture.Finished)
	if dependent.rolledOut() {
		a.t.Fatal("the rollout did not wait for a migration that never ran")
	}

	dependent = migrate("queued", "@lock: database")
	a.AwaitJob("queued", "waiting", fixture.Suspended)
	release()
	fixture.Until(a.t, "the rollout has started", dependent.rolledOut)
	a.AwaitJob("queued", "found", func(j *batchv1.Job) bool {
		if !fixture.Complete(j) {
			a.t.Errorf("the rollout started before the migration had finished: %+v", j.Status)
		}
		return true
	})
	a.await(synced)
}

// mistakesDeleteNothing commits invalid edits of a CronJob with a run, and of a running Job. The app must be set to force.
func mistakesDeleteNothing(a *app) {
	a.t.Helper()
	const valid = "@lock: ledger, @mode: Shared"
	commit := func(cronRequest, jobRequest string) {
		a.commit(lock(a.t, "ledger", ""), cronJob(a.t, "nightly", cronRequest), job(a.t, "import", jobRequest, 3600))
	}
	commit(valid, valid)
	a.await(synced)
	a.shell(a.t, a.dir, a.namespace, "kubectl create job run --from=cronjob/nightly")
	a.AwaitJob("run", "running", fixture.Running)
	a.AwaitJob("import", "running", fixture.Running)
	identities := func() string {
		return fmt.Sprint([]string{a.uid("cronjob/nightly"), a.uid("job/run"), a.uid("job/import")})
	}
	before := identities()
	for _, edit := range [][2]string{
		{valid + ", @wait-timeout: 30min", valid},
		{valid + ", @lokc: ledger", valid},
		{"@lock: Ledger", valid},
		{valid + ", @once: report", valid},
		{valid, "@lock: ledger, @mode: Sharde"},
		{valid, "@lock: other, @mode: Shared"},
	} {
		commit(edit[0], edit[1])
		if status := a.await(failed); !strings.Contains(status, "distlock.dev/") {
			a.t.Errorf("%q: the status does not name the annotation: %s", edit, status)
		}
		if after := identities(); after != before {
			a.t.Fatalf("%q changed the CronJob, its run and the Job from %s to %s", edit, before, after)
		}
	}
	commit(valid, valid)
	a.await(synced)
}

// holdsBack checks that a manifest with suspend: true holds its Job back until the field is removed, and that no sync ends
// a pause of the plugin. The tool must not wait for Jobs.
func holdsBack(a *app) {
	a.t.Helper()
	a.CreateLock("ledger")
	release := a.hold("ledger")
	commit := func(shippedSpec string, more ...*unstructured.Unstructured) {
		shipped := job(a.t, "shipped", "@lock: ledger", 0)
		merge(shipped.Object, fields(a.t, "spec: {"+shippedSpec+"}"))
		a.commit(append(more, shipped, job(a.t, "paused", "@lock: ledger", 0))...)
		a.await(synced)
	}
	plugin := func(arguments string) {
		a.shell(a.t, a.dir, a.namespace, env.BuildPlugin(a.t)+" "+arguments+" -n "+a.namespace)
	}
	commit("suspend: true")
	plugin("pause job/paused --reason=test")
	release()
	commit("suspend: true", job(a.t, "next", "@lock: ledger", 0))
	a.AwaitJob("next", "complete", fixture.Complete)
	a.AwaitJob("shipped", "held back", workload.IsHeldBack)
	commit("")
	a.AwaitJob("shipped", "complete", fixture.Complete)
	a.AwaitJob("paused", "held back", workload.IsHeldBack)
	plugin("resume job/paused")
	a.AwaitJob("paused", "complete", fixture.Complete)
}

// keepsConfiguration changes a generated ConfigMap while a run is waiting, with and without each setting of the guide. Pods
// run without their volumes here, so it reads the ConfigMap that the started run names.
func keepsConfiguration(t *testing.T, s *site, tool tool) {
	t.Helper()
	for setting, want := range map[string]string{"": "", example(t, "stable"): "new", example(t, "keep"): "old"} {
		a := s.newApp(t, tool)
		cron := cronJob(t, "invoices", "@lock: ledger")
		merge(cron.Object, fields(t, "spec: {jobTemplate: {spec: {template: {spec: {volumes: [{name: settings, configMap: {name: settings}}]}}}}}"))
		deploy := func(level string) {
			kustomization := "resources: [all.yaml]\nconfigMapGenerator: [{name: settings, literals: [level=" + level + "]}]\n" + setting
			writeFile(t, filepath.Join(a.dir, "templates", "kustomization.yaml"), kustomization)
			a.commit(lock(t, "ledger", ""), cron)
			a.await(synced)
		}
		deploy("old")
		release := a.hold("ledger")
		a.shell(t, a.dir, a.namespace, "kubectl create job run --from=cronjob/invoices")
		deploy("new")
		release()
		name := a.AwaitJob("run", "running", fixture.Running).Spec.Template.Spec.Volumes[0].ConfigMap.Name
		got := a.shell(t, a.dir, a.namespace, "kubectl get configmap "+name+" --ignore-not-found -o jsonpath={.data.level}")
		if got != want {
			t.Errorf("with the setting %q, the run's ConfigMap has %q, want %q", setting, got, want)
		}
	}
}

// parallel runs scenarios concurrently, and returns when all have ended.
func parallel(t *testing.T, scenarios map[string]func(*testing.T)) {
	t.Run("scenario", func(t *testing.T) {
		for name, scenario := range scenarios {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				scenario(t)
			})
		}
	})
}
