package gitops

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

type helmController struct{ artifacts }

// publish takes the app's subdirectory chart, into which it moves the manifests of a commit.
func (h helmController) publish(a *app) (*unstructured.Unstructured, string) {
	version := fmt.Sprint("1.0.", a.commits)
	chart := filepath.Join(a.dir, "chart")
	description := "apiVersion: v2\nname: app\nversion: 0\n"
	if manifests, err := os.ReadFile(filepath.Join(a.dir, "templates", "all.yaml")); err == nil {
		writeFile(a.t, filepath.Join(chart, "templates", "all.yaml"), string(manifests))
	} else {
		description = readFile(a.t, filepath.Join(chart, "Chart.yaml"))
	}
	writeFile(a.t, filepath.Join(chart, "Chart.yaml"), regexp.MustCompile("(?m)^version: .*").ReplaceAllString(description, "version: "+version))
	h.store(a, "HelmChart", "chart", version)
	o := object(a.t, `{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: %[1]s, namespace: %[2]s},
		spec: {chartRef: {kind: HelmChart, name: %[1]s}, interval: 1h, timeout: 2m, driftDetection: {mode: enabled}}}`, a.name, a.namespace)
	return o, version
}

func (helmController) outcome(status map[string]any, version string) outcome {
	history, _, _ := unstructured.NestedSlice(status, "history")
	if len(history) == 0 || text(history[0].(map[string]any), "chartVersion") != version {
		return pending
	}
	return readiness(status)
}

// reconcile makes helm-controller compare an unchanged release with the cluster.
func (a *app) reconcile() {
	a.t.Helper()
	request := fmt.Sprint("commit-", a.commits)
	a.shell(a.t, a.dir, a.namespace, "kubectl annotate --overwrite helmrelease "+a.name+" reconcile.fluxcd.io/requestedAt="+request)
	a.awaitStatus("reconciled", func(status map[string]any) bool { return text(status, "lastHandledReconcileAt") == request })
}

func TestHelmController(t *testing.T) {
	const (
		noWait     = "spec:\n  install: {disableWait: true}\n  upgrade: {disableWait: true}"
		legacyWait = "spec: {waitStrategy: {name: legacy}}"
		hook       = `, helm.sh/hook: "pre-install,pre-upgrade"`
	)
	s := newSite(t)
	flux := helmController{startFlux(t, s, "helm-controller")}
	installer := s.installer(t, flux)
	// Nothing runs the Deployment, so the installer does not wait.
	installs(installer, noWait+"\n  values: {namespaceSelector: {matchLabels: {locks: enabled}}}", noWait, func(t *testing.T) {
		a := s.newApp(t, flux, noWait)
		converges(a, everything(t, "", slices.Concat(spellings, rewritten)))
		a.reconcile()
		a.wantNoEvent("Drift")
		installer.reconcile()
	})
	installer.wantNoEvent("Drift")

	waitsForHook := func(settings string) func(*testing.T) {
		return func(t *testing.T) {
			a := s.newApp(t, flux, settings)
			waitsForMigration(a, func(name, request string) *app {
				a.commit(job(t, name, request+hook, 3))
				return a
			})
		}
	}
	parallel(t, map[string]func(*testing.T){
		"a Job is held back":                              func(t *testing.T) { holdsBack(s.newApp(t, flux, noWait)) },
		"a rollout waits for a hook":                      waitsForHook(fluxHealth(t)),
		"a rollout waits for a hook with the legacy wait": waitsForHook(legacyWait),
		"doctor reports a release that does not wait": func(t *testing.T) {
			a := s.newApp(t, flux)
			a.commit(job(t, "migrate", "@lock: missing"+hook, 0))
			a.await(synced)
			a.follow(remedy.AddFluxHealthCheck, fluxHealth(t))
		},
		"doctor reports that disableWait overrides the legacy wait": func(t *testing.T) {
			a := s.newApp(t, flux, legacyWait, noWait)
			a.commit(job(t, "migrate", "@lock: missing"+hook, 0))
			a.await(synced)
			a.follow(remedy.AddFluxHealthCheck, fluxHealth(t))
		},
		"a deletion waits for its hook with the legacy wait": func(t *testing.T) { waitsForBackup(s.newApp(t, flux, legacyWait)) },
		"a release waits for a Job": func(t *testing.T) {
			a := s.newApp(t, flux, fluxHealth(t))
			a.commit(job(t, "migrate", "@lock: missing, @wait-timeout: 15s", 0))
			a.await(failed)
			a.AwaitJob("migrate", "timed out", fixture.Finished)
		},
		"mistakes delete nothing": func(t *testing.T) {
			mistakesDeleteNothing(s.newApp(t, flux, noWait, "spec: {upgrade: {force: true}}"))
		},
		"Helm 3 uninstalls after the release": func(t *testing.T) { uninstallsHeldLock(s.newApp(t, flux), env.Helm(t, s.Cluster)) },
		"Helm 4 uninstalls after the release": func(t *testing.T) { uninstallsHeldLock(s.newApp(t, flux), env.Helm4(t, s.Cluster)) },
	})
}

// waitsForBackup deletes a release whose pre-delete hook has to wait for its lock. The chart's objects must outlast the hook.
func waitsForBackup(a *app) {
	a.t.Helper()
	a.CreateLock("database")
	release := a.hold("database")
	a.commit(job(a.t, "backup", "@lock: database, helm.sh/hook: pre-delete", 3))
	a.await(synced)
	fixture.Must(a.t, a.admin.Delete(a.t.Context(), a.object))
	a.AwaitJob("backup", "waiting", fixture.Suspended)
	release()
	fixture.Until(a.t, "the chart's objects are deleted", func() bool { return !a.rolledOut() })
	a.AwaitJob("backup", "found", func(j *batchv1.Job) bool {
		if !fixture.Complete(j) {
			a.t.Errorf("the release was deleted before its backup had finished: %+v", j.Status)
		}
		return true
	})
}

// uninstallsHeldLock follows the guide's two ways to remove a release whose lock is held.
func uninstallsHeldLock(a *app, run func(context.Context, ...string) (string, error)) {
	a.t.Helper()
	helm := func(args ...string) error {
		_, err := run(a.t.Context(), append(args, "--namespace="+a.namespace)...)
		return err
	}
	install := func(annotations string) (release func()) {
		writeFile(a.t, filepath.Join(a.dir, "Chart.yaml"), "apiVersion: v2\nname: app\nversion: 1.0.0\n")
		writeFile(a.t, filepath.Join(a.dir, "templates", "lock.yaml"),
			"apiVersion: distlock.dev/v1alpha1\nkind: DistLock\nmetadata: {name: ledger, annotations: {"+annotations+"}}\n")
		fixture.Must(a.t, helm("install", "app", a.dir))
		return a.hold("ledger")
	}
	release := install("")
	if helm("uninstall", "app") == nil {
		a.t.Fatal("Helm uninstalled a held lock")
	}
	release()
	fixture.Must(a.t, fixture.Retry(a.t.Context(), func(context.Context) error { return helm("uninstall", "app") }))

	install("helm.sh/resource-policy: keep")
	fixture.Must(a.t, helm("uninstall", "app"))
	fixture.Must(a.t, helm("install", "app", a.dir))
}
