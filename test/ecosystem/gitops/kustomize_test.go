package gitops

import (
	"fmt"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

type kustomizeController struct{ artifacts }

func (k kustomizeController) publish(a *app) (*unstructured.Unstructured, string) {
	revision := fmt.Sprintf("main@sha1:%040d", a.commits)
	k.store(a, "GitRepository", ".", revision)
	o := object(a.t, `{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: %[1]s, namespace: %[2]s},
		spec: {sourceRef: {kind: GitRepository, name: %[1]s}, path: templates, targetNamespace: %[2]s, prune: true, interval: 1h, timeout: 2m}}`, a.name, a.namespace)
	return o, revision
}

func (kustomizeController) outcome(status map[string]any, revision string) outcome {
	if text(status, "lastAttemptedRevision") != revision {
		return pending
	}
	return readiness(status)
}

func TestKustomizeController(t *testing.T) {
	s := newSite(t)
	flux := kustomizeController{startFlux(t, s, "kustomize-controller")}
	const force = "kustomize.toolkit.fluxcd.io/force: enabled"
	from := func(path string) string { return "spec: {targetNamespace: null, path: " + path + "}" }
	installs(s.installer(t, flux), from("scoped"), from("config/"+s.base), func(t *testing.T) {
		a := s.newApp(t, flux)
		converges(a, everything(t, force, slices.Concat(spellings, rewritten)))
		a.wantNoEvent(" configured")
	})

	// waiting returns an app that waits for its objects, in a namespace with the account that Flux has in flux-system.
	waiting := func(t *testing.T, settings ...string) *app {
		a := s.newApp(t, flux, append(settings, "spec: {wait: true}")...)
		s.shell(t, a.dir, a.namespace, "kubectl create rolebinding flux --clusterrole=cluster-admin --serviceaccount="+a.namespace+":kustomize-controller")
		return a
	}
	parallel(t, map[string]func(*testing.T){
		"a Job is held back": func(t *testing.T) { holdsBack(s.newApp(t, flux)) },
		"a dependent Kustomization waits": func(t *testing.T) {
			a := waiting(t, source(t, "config/flux/health.yaml"))
			dependent := s.appIn(t, a.namespace, "dependent", flux, "spec: {dependsOn: [{name: "+a.name+"}]}")
			waitsForMigration(a, func(name, request string) *app {
				a.commit(job(t, name, request, 3))
				a.AwaitJob(name, "waiting", fixture.Suspended)
				dependent.commit()
				return dependent
			})
		},
		"doctor reports a Kustomization that does not wait": func(t *testing.T) {
			a := waiting(t)
			a.commit(job(t, "migrate", "@lock: missing", 0))
			a.await(synced)
			a.follow(remedy.AddFluxHealthCheck, fluxHealth(t))
			a.await(synced) // the expressions alone change nothing
			a.follow(remedy.SetFluxAccount, source(t, "config/flux/health.yaml"), "spec: {timeout: 30s}")
			a.await(failed)
		},
		"a waiting run keeps its configuration": func(t *testing.T) { keepsConfiguration(t, s, flux) },
		"mistakes delete nothing": func(t *testing.T) {
			mistakesDeleteNothing(s.newApp(t, flux, "spec: {force: true}"))
		},
		"the force annotation recreates only its Job": func(t *testing.T) {
			a := s.newApp(t, flux)
			a.commit(lock(t, "ledger", "remember: 5"), job(t, "migrate", "@lock: legder, "+force, 0))
			a.await(synced)
			ledger := a.uid("distlock/ledger")
			corrected := job(t, "migrate", "@lock: ledger, "+force, 0)
			a.commit(lock(t, "ledger", "remember: 5"), corrected)
			a.AwaitJob("migrate", "recreated and complete", fixture.Complete)
			a.commit(lock(t, "ledger", "remember: 500"), corrected)
			a.await(failed)
			if a.uid("distlock/ledger") != ledger {
				t.Error("an invalid spec deleted the lock")
			}
		},
	})
}
