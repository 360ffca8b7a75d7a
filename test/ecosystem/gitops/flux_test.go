package gitops

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// artifacts stands in for source-controller: it serves archives, and writes the status of their sources.
type artifacts struct{ dir, url string }

// startFlux starts one of Flux's controllers, with its own CRD.
func startFlux(t *testing.T, s *site, controller string) artifacts {
	t.Helper()
	module := s.shell(t, filepath.Join(env.Root(t), "hack", "tools", "flux"), "default", "go list -m -f {{.Dir}} github.com/fluxcd/"+controller)
	s.shell(t, strings.TrimSpace(module), "default", "kubectl apply --server-side -f config/crd/bases")
	s.defineKinds(t, "source.toolkit.fluxcd.io", "v1", "{status: {}}", map[string]string{
		"GitRepository": "gitrepositories", "OCIRepository": "ocirepositories", "Bucket": "buckets", "HelmChart": "helmcharts", "ExternalArtifact": "externalartifacts",
	})
	dir := t.TempDir()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	start(t, []string{"KUBECONFIG=" + s.Kubeconfig()}, env.Tool(t, "flux/"+controller),
		"--metrics-addr=0", "--health-addr=0", "--concurrent=8", "--requeue-dependency=2s", "--log-encoding=console")
	return artifacts{dir, server.URL}
}

// store publishes a path below the app's directory as the artifact of a source with the app's name.
func (f artifacts) store(a *app, kind, path, revision string) {
	a.t.Helper()
	name := fmt.Sprintf("%s-%d.tgz", a.name, a.commits)
	fixture.Must(a.t, exec.CommandContext(a.t.Context(), "tar", "-C", a.dir, "-czf", filepath.Join(f.dir, name), path).Run())
	digest := sha256.Sum256([]byte(readFile(a.t, filepath.Join(f.dir, name))))
	o := object(a.t, `{apiVersion: source.toolkit.fluxcd.io/v1, kind: %s, metadata: {name: %s, namespace: %s}, spec: {interval: 1h}}`, kind, a.name, a.namespace)
	a.apply(a.t, o)
	status := fmt.Appendf(nil, `{"status": {"observedGeneration": 1, "artifact": {"path": %q, "url": %q, "digest": "sha256:%x", "revision": %q, "lastUpdateTime": %q}}}`,
		name, f.url+"/"+name, digest, revision, time.Now().Format(time.RFC3339))
	fixture.Must(a.t, a.admin.Status().Patch(a.t.Context(), o, client.RawPatch(types.MergePatchType, status)))
}

// readiness translates the Ready condition of a Flux object.
func readiness(status map[string]any) outcome {
	conditions, _, _ := unstructured.NestedSlice(status, "conditions")
	for _, c := range conditions {
		switch c := c.(map[string]any); text(c, "type") + "=" + text(c, "status") {
		case "Ready=True":
			return synced
		case "Ready=False":
			return failed
		}
	}
	return pending
}

// wantNoEvent fails if Flux has recorded an event about the app that contains a text.
func (a *app) wantNoEvent(unwanted string) {
	a.t.Helper()
	fixture.AwaitEvent(a.t, a.admin, a.namespace, "", "", client.MatchingFields{"regarding.kind": a.object.GetKind()})
	events := &eventsv1.EventList{}
	fixture.Must(a.t, a.admin.List(a.t.Context(), events, client.InNamespace(a.namespace), client.MatchingFields{"regarding.kind": a.object.GetKind()}))
	for _, e := range events.Items {
		for line := range strings.Lines(e.Reason + " " + e.Note) {
			if strings.Contains(line, unwanted) && !strings.Contains(line, "-rollout") {
				a.t.Errorf("Flux has found drift: %s", line)
			}
		}
	}
}

// follow checks that doctor gives some advice, changes the app's settings, and checks that the advice is gone.
func (a *app) follow(advice remedy.Remedy, settings ...string) {
	a.t.Helper()
	doctor := func() string { return a.shell(a.t, a.dir, a.namespace, env.BuildPlugin(a.t)+" doctor || true") }
	if report := doctor(); !strings.Contains(report, advice.Text()) {
		a.t.Fatalf("doctor does not advise %q:\n%s", advice, report)
	}
	a.settings = append(a.settings, settings...)
	a.push()
	if report := doctor(); strings.Contains(report, advice.Text()) {
		a.t.Fatalf("doctor still advises %q:\n%s", advice, report)
	}
}

// fluxHealth returns config/flux/health.yaml without its service account, as a patch.
func fluxHealth(t *testing.T) string {
	t.Helper()
	var kept []string
	for line := range strings.Lines(source(t, "config/flux/health.yaml")) {
		if !strings.HasPrefix(line, "  serviceAccountName:") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}
