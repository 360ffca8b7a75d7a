package gitops

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// outcome is what a tool reports about a revision.
type outcome string

const (
	pending outcome = "pending"
	synced  outcome = "synced"
	failed  outcome = "failed"
)

// tool deploys an app's directory.
type tool interface {
	// publish makes the directory a new revision. It returns the tool's object for the app, without the app's settings.
	publish(a *app) (o *unstructured.Unstructured, revision string)
	// outcome reads the status of that object.
	outcome(status map[string]any, revision string) outcome
}

// app is a directory that a tool deploys to a namespace.
type app struct {
	*site
	fixture.Workspace
	t                    *testing.T
	tool                 tool
	name, namespace, dir string
	// settings are YAML patches for the tool's object.
	settings []string
	commits  int
	object   *unstructured.Unstructured
	revision string
}

// newApp returns an app in a new namespace, which is inside the documented scope.
func (s *site) newApp(t *testing.T, tool tool, settings ...string) *app {
	t.Helper()
	namespace := s.createNamespace(t, metav1.ObjectMeta{GenerateName: "app-", Labels: map[string]string{"locks": "enabled"}})
	return s.appIn(t, namespace, namespace, tool, settings...)
}

func (s *site) appIn(t *testing.T, namespace, name string, tool tool, settings ...string) *app {
	return &app{site: s, Workspace: fixture.In(t, s.admin, namespace), t: t, tool: tool, name: name, namespace: namespace, dir: t.TempDir(), settings: settings}
}

// installer returns the app that installs DistLock, with copies of config/ and the chart, and the documented overlay scoped/.
func (s *site) installer(t *testing.T, tool tool) *app {
	t.Helper()
	a := s.appIn(t, s.createNamespace(t, metav1.ObjectMeta{Name: v1alpha1.ControllerNamespace}), "distlock", tool)
	fixture.Must(t, os.CopyFS(filepath.Join(a.dir, "config"), os.DirFS(filepath.Join(env.Root(t), "config"))))
	fixture.Must(t, os.CopyFS(filepath.Join(a.dir, "chart"), os.DirFS(env.Chart(t))))
	script, _, _ := strings.Cut(env.Commands(t, "docs/operations/shared-clusters.md", "scope"), "kubectl apply")
	s.shell(t, a.dir, a.namespace, strings.ReplaceAll(script, "config/default", "config/"+s.base))
	return a
}

// commit replaces the app's manifests, and adds the ConfigMap rollout, which changes with every commit.
func (a *app) commit(objects ...*unstructured.Unstructured) {
	a.t.Helper()
	rollout := object(a.t, `{apiVersion: v1, kind: ConfigMap, metadata: {name: %s-rollout}, data: {commit: "%d"}}`, a.name, a.commits+1)
	var documents []string
	for _, o := range append(objects, rollout) {
		document, err := yaml.Marshal(o.Object)
		fixture.Must(a.t, err)
		documents = append(documents, string(document))
	}
	writeFile(a.t, filepath.Join(a.dir, "templates", "all.yaml"), strings.Join(documents, "---\n"))
	a.push()
}

// push hands the directory to the tool.
func (a *app) push() {
	a.t.Helper()
	a.commits++
	a.object, a.revision = a.tool.publish(a)
	for _, patch := range a.settings {
		merge(a.object.Object, fields(a.t, patch))
	}
	a.apply(a.t, a.object)
}

func (a *app) status() map[string]any {
	a.t.Helper()
	o := a.object.DeepCopy()
	fixture.Must(a.t, a.admin.Get(a.t.Context(), client.ObjectKeyFromObject(o), o))
	status, _, _ := unstructured.NestedMap(o.Object, "status")
	return status
}

// awaitStatus waits for a status of the tool's object, and returns it as text.
func (a *app) awaitStatus(what string, matches func(status map[string]any) bool) string {
	a.t.Helper()
	var status map[string]any
	found := fixture.Eventually(a.t, func() bool {
		status = a.status()
		return matches(status)
	})
	if !found {
		a.t.Fatalf("commit %d was never %s: %v", a.commits, what, status)
	}
	return fmt.Sprint(status)
}

// await waits for the outcome of the last commit, and returns the status as text.
func (a *app) await(want outcome) string {
	a.t.Helper()
	return a.awaitStatus(string(want), func(status map[string]any) bool { return a.tool.outcome(status, a.revision) == want })
}

// rolledOut reports whether the last commit's ConfigMap has been applied.
func (a *app) rolledOut() bool {
	a.t.Helper()
	rollout := &corev1.ConfigMap{}
	fixture.Must(a.t, client.IgnoreNotFound(a.admin.Get(a.t.Context(), client.ObjectKey{Namespace: a.namespace, Name: a.name + "-rollout"}, rollout)))
	return rollout.Data["commit"] == strconv.Itoa(a.commits)
}

// hold acquires a lock.
func (a *app) hold(lock string) (release func()) {
	a.t.Helper()
	claim := a.CreateClaim("person", lock)
	a.AwaitLock(lock, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	return func() { fixture.Must(a.t, a.admin.Delete(a.t.Context(), claim)) }
}

// uid returns the identity of an object, such as job/name, or "" if it has been deleted.
func (a *app) uid(object string) string {
	a.t.Helper()
	out := a.shell(a.t, a.dir, a.namespace, "kubectl get "+object+" --ignore-not-found -o jsonpath='{.metadata.uid} {.metadata.deletionTimestamp}'")
	uid, deleted, _ := strings.Cut(out, " ")
	if deleted != "" {
		return ""
	}
	return uid
}

// jobs returns the identities of the Jobs that no CronJob has created.
func (a *app) jobs() map[string]types.UID {
	a.t.Helper()
	list := &batchv1.JobList{}
	fixture.Must(a.t, a.admin.List(a.t.Context(), list, client.InNamespace(a.namespace)))
	uids := map[string]types.UID{}
	for _, job := range list.Items {
		if job.OwnerReferences == nil && job.DeletionTimestamp == nil {
			uids[job.Name] = job.UID
		}
	}
	return uids
}

const podTemplate = `{spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work, command: [sleep, "%d"]}]}}`

// job returns a Job that runs for some seconds. annotations are the entries of a YAML map, with @ for DistLock's prefix.
func job(t *testing.T, name, annotations string, seconds int) *unstructured.Unstructured {
	t.Helper()
	return object(t, `{apiVersion: batch/v1, kind: Job, metadata: {name: %s, annotations: {%s}}, spec: {template: `+podTemplate+`}}`,
		name, strings.ReplaceAll(annotations, "@", "distlock.dev/"), seconds)
}

// cronJob is like job, for a CronJob that is never due and whose runs outlast the test.
func cronJob(t *testing.T, name, annotations string) *unstructured.Unstructured {
	t.Helper()
	return object(t, `{apiVersion: batch/v1, kind: CronJob, metadata: {name: %s, annotations: {%s}},
		spec: {schedule: "0 0 30 2 *", jobTemplate: {spec: {template: `+podTemplate+`}}}}`, name, strings.ReplaceAll(annotations, "@", "distlock.dev/"), 3600)
}

func lock(t *testing.T, name, spec string) *unstructured.Unstructured {
	t.Helper()
	return object(t, `{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: %s}, spec: {%s}}`, name, spec)
}
