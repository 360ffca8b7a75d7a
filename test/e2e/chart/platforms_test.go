package chart

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// withEachHelm runs a test with `helm template` of Helm 3 and Helm 4.
func withEachHelm(t *testing.T, test func(t *testing.T, render func(args ...string) (string, error))) {
	t.Helper()
	run := func(t *testing.T, helm func(context.Context, ...string) (string, error)) {
		test(t, func(args ...string) (string, error) {
			return helm(t.Context(), append([]string{"template", "any"}, args...)...)
		})
	}
	t.Run("Helm 3", func(t *testing.T) { run(t, env.Helm(t, nil)) })
	t.Run("Helm 4", func(t *testing.T) { run(t, env.Helm4(t, nil)) })
}

// Neither Helm's default Kubernetes version selects the gate, nor that of a server which emulates 1.35.
func TestChart_DefaultKubeVersionDoesNotSelectGate(t *testing.T) {
	const emulating = "--kube-version=1.36.2 --api-versions=admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy"
	withEachHelm(t, func(t *testing.T, render func(...string) (string, error)) {
		for flags, webhook := range map[string]bool{
			"": true, "--set=gate=null": true, "--set=gate=policy": false, "--kube-version=1.36.2": false, "--kube-version=1.35.2": true,
			"--kube-version=1.36.0 --api-versions=batch/v1/Job": false, "--kube-version=1.37.0 --api-versions=batch/v1/Job": false,
			emulating: true, emulating + " --api-versions=admissionregistration.k8s.io/v1/MutatingAdmissionPolicy": false,
		} {
			out, err := render(append(strings.Fields(flags), env.Chart(t))...)
			if strings.Contains(out, "Kubernetes v1.20.0") { // built from source: pass the default of a Helm 3.22 release
				out, err = render(append(strings.Fields(flags), env.Chart(t), "--kube-version=v1.37.0")...)
			}
			fixture.Must(t, err)
			if strings.Contains(out, "kind: MutatingWebhookConfiguration") != webhook || strings.Contains(out, "kind: MutatingAdmissionPolicy") == webhook {
				t.Errorf("%q renders the wrong gate; want the webhook: %t", flags, webhook)
			}
		}
	})
}

// The chart works as a subchart, with values as users type them.
func TestChart_Subchart(t *testing.T) {
	withEachHelm(t, func(t *testing.T, render func(...string) (string, error)) {
		parent := t.TempDir()
		fixture.Must(t, os.CopyFS(filepath.Join(parent, "charts", "distlock"), os.DirFS(env.Chart(t))))
		fixture.Must(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"),
			[]byte("apiVersion: v2\nname: platform\nversion: 1.0.0\ndependencies: [{name: distlock, version: 0.0.0, condition: distlock.enabled}]\n"), 0o600))
		for _, c := range []struct{ values, want, unwanted string }{
			{"enabled: true", "kind: Deployment", "Error:"},
			{"enabled: false", "", ":"},
			{"image: {tag: 20260115}", `distlock:20260115"`, "Error:"},
			{"image: {tag: 1.10}", "put it in quotes", "kind:"},
			{"metrics: null, health: null, priorityLevel: null", "containerPort: 8443", "Error:"},
			{"serviceMonitor: {enabled: true}", "bearerTokenFile", "distlock-metrics-scraper"},
			{"serviceMonitor: {enabled: true, tokenSecret: true}", "credentials: {name: distlock-metrics-scraper", "bearerTokenFile"},
		} {
			fixture.Must(t, os.WriteFile(filepath.Join(parent, "values.yaml"), []byte("distlock: {"+c.values+"}\n"), 0o600))
			if out, err := render(parent); !strings.Contains(out, c.want) || strings.Contains(out, c.unwanted) {
				t.Errorf("%s: want %q without %q, got %.200s (%v)", c.values, c.want, c.unwanted, out, err)
			}
		}
		if out, err := render(parent, "--set=distlock.image.tag=1234567"); !strings.Contains(out, `distlock:1234567"`) {
			t.Errorf("a numeric tag in --set was not rendered: %v", err)
		}
	})
}

// The documented values render what kube-prometheus-stack selects, and what OpenShift accepts.
func TestChart_DocumentedMonitoring(t *testing.T) {
	withEachHelm(t, func(t *testing.T, render func(...string) (string, error)) {
		stack := "--values=" + productionValues(t)
		_, set, _ := strings.Cut(env.Commands(t, "docs/operations/monitoring.md", "openshift"), "--set ")
		openShift := "--set=" + strings.TrimSpace(set)
		for _, c := range []struct{ values, template, want string }{
			{values: stack, template: "monitor", want: "\n    release: kube-prometheus-stack\n"},
			{values: stack, template: "alerts", want: "\n    release: kube-prometheus-stack\n"},
			{values: openShift, template: "monitor", want: "credentials: {name: distlock-metrics-scraper"},
			{values: openShift, template: "alerts", want: "kind: PrometheusRule"},
		} {
			out, err := render(env.Chart(t), c.values, "--show-only=templates/generated/"+c.template+".yaml")
			if !strings.Contains(out, c.want) {
				t.Errorf("%+v: got %.500s (%v)", c, out, err)
			}
		}
	})
}

// No page names the chart of an upgrade. A chart from another source would replace the installed CRDs, policies and image.
func TestChart_DocumentedUpgradesKeepSource(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(env.Root(t), "docs", "*", "*.md"))
	fixture.Must(t, err)
	var commands []string
	for _, page := range pages {
		text, err := os.ReadFile(page)
		fixture.Must(t, err)
		commands = append(commands, regexp.MustCompile(`helm upgrade distlock .*`).FindAllString(string(text), -1)...)
	}
	if len(commands) == 0 {
		t.Fatal("no page has an upgrade")
	}
	for _, command := range commands {
		if !strings.HasPrefix(command, "helm upgrade distlock $chart --version $chart_version ") {
			t.Errorf("%q does not use the installed chart", command)
		}
	}
}

// Helm 4 adopts an installation that was made with kubectl.
func TestChart_Helm4AdoptsKubectlInstallation(t *testing.T) {
	s := newHelmCluster(t)
	env.RequireMutatingPolicies(t, s.Cluster)
	s.try = env.Helm4(t, s.Cluster)
	_, err := s.Kubectl(t.Context(), "apply", "--server-side", "-f", filepath.Join(env.Root(t), "dist", "install.yaml"))
	fixture.Must(t, err)
	s.helm("install", "distlock", env.Chart(t), "-n", "distlock-system", "--set=image.tag=1", "--take-ownership", "--server-side=false")
	s.helm("upgrade", "distlock", env.Chart(t), "-n", "distlock-system", "--set=image.tag=2,replicas=3")
	out, err := s.Kubectl(t.Context(), "get", "deployments", "-n", "distlock-system", "-o", "jsonpath={..image}")
	if err != nil || !strings.HasSuffix(string(out), ":2") {
		t.Errorf("the image is %s (%v)", out, err)
	}
}
