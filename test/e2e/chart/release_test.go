// Package chart tests the Helm chart, on a real control plane. There are no nodes, so the tests
// run the controller as a process.
package chart

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// helmCluster is a control plane on which a chart is installed.
type helmCluster struct {
	*cluster.Cluster
	fixture.Workspace
	t     *testing.T
	admin client.WithWatch
	try   func(ctx context.Context, args ...string) (string, error) // runs helm
}

func newHelmCluster(t *testing.T, options ...func(*cluster.Options)) helmCluster {
	t.Helper()
	t.Parallel()
	ctrl.SetLogger(logr.Discard())
	env.Helm(t, nil) // or the test ends here
	var o cluster.Options
	for _, change := range options {
		change(&o)
	}
	c, err := cluster.Start(t.Context(), o)
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, c.Stop()) })
	admin, err := client.NewWithWatch(c.Config(), client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	s := helmCluster{Cluster: c, Workspace: fixture.In(t, admin, "work"), t: t, admin: admin, try: env.Helm(t, c)}
	s.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "work"}})
	return s
}

func (s helmCluster) helm(args ...string) string {
	s.t.Helper()
	out, err := s.try(s.t.Context(), args...)
	fixture.Must(s.t, err)
	return out
}

// gates returns which gates are installed.
func (s helmCluster) gates() string {
	s.t.Helper()
	out, err := s.Kubectl(s.t.Context(), "get", "mutatingadmissionpolicybindings,mutatingwebhookconfigurations", "-o", "name")
	fixture.Must(s.t, err)
	var gates []string
	if strings.Contains(string(out), "policybinding") {
		gates = append(gates, "policy")
	}
	if strings.Contains(string(out), "webhook") {
		gates = append(gates, "webhook")
	}
	return strings.Join(gates, " ")
}

// prometheusCRD is completed by a kind and its plural. It stands in for a CRD of the Prometheus operator.
const prometheusCRD = `kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
until kubectl get %[2]s; do :; done
`

// createPrometheusCRDs returns once the kinds that the values serviceMonitor and alerts need are served.
func (s helmCluster) createPrometheusCRDs() {
	s.t.Helper()
	s.shell(fmt.Sprintf(prometheusCRD, "ServiceMonitor", "servicemonitors"))
	s.shell(fmt.Sprintf(prometheusCRD, "PrometheusRule", "prometheusrules"))
}

// productionValues saves the chart values of the production checklist, and returns the file's path.
func productionValues(t *testing.T) string {
	t.Helper()
	page := env.ExpandedPage(t, "docs/operations/production.md")
	block := regexp.MustCompile("(?s)<!-- values: .*?```yaml\n(.*?)```").FindStringSubmatch(page)
	if block == nil {
		t.Fatal("the production checklist has no chart values")
	}
	file := filepath.Join(t.TempDir(), "production.yaml")
	fixture.Must(t, os.WriteFile(file, []byte(block[1]), 0o600))
	return file
}

// expectProductionObjects checks that the release in a namespace has what the production checklist promises.
func (s helmCluster) expectProductionObjects(namespace string) {
	s.t.Helper()
	const deployment = "deployment distlock-controller-manager"
	for _, c := range []struct{ objects, fields, want string }{
		{objects: deployment, fields: "{.spec.template.spec.tolerations[*].tolerationSeconds}", want: "30 30"},
		{objects: "prioritylevelconfigurations -l app.kubernetes.io/name=distlock", fields: "{.items[*].kind}", want: "PriorityLevelConfiguration"},
		{objects: "servicemonitors,prometheusrules -l release=kube-prometheus-stack", fields: "{.items[*].kind}", want: "ServiceMonitor PrometheusRule"},
	} {
		got := s.shell(fmt.Sprintf("kubectl get -n %s %s -o jsonpath='%s'", namespace, c.objects, c.fields))
		if got != c.want {
			s.t.Errorf("%s: %s is %q, want %q", c.objects, c.fields, got, c.want)
		}
	}
}

// The upgrade page's flags switch from an image of your own to the published one. The next upgrade then follows the chart without them.
func TestChart_SwitchToPublishedImage(t *testing.T) {
	s := newHelmCluster(t, env.WithoutJobs)
	switching := regexp.MustCompile("replace them once with\\s+`(.+?)`").FindStringSubmatch(env.ExpandedPage(t, "docs/operations/upgrade.md"))
	if switching == nil {
		t.Fatal("the upgrade page has no flags for switching to the published image")
	}
	s.helm("install", "distlock", env.Chart(t), "--namespace=locks", "--create-namespace", "--set=image.repository=registry.example.com/distlock", "--set-string=image.tag=own")
	for _, upgrade := range []struct{ version, flags string }{{version: "1.0.0", flags: switching[1]}, {version: "1.1.0"}} {
		dir := t.TempDir()
		s.helm("package", env.Chart(t), "--version="+upgrade.version, "--app-version=v"+upgrade.version, "--destination="+dir)
		command := []string{"upgrade", "distlock", filepath.Join(dir, "distlock-"+upgrade.version+".tgz"), "--namespace=locks", "--reset-then-reuse-values"}
		s.helm(append(command, strings.Fields(upgrade.flags)...)...)
		got := s.shell("kubectl get -n locks deployment distlock-controller-manager -o jsonpath='{.spec.template.spec.containers[0].image}'")
		if want := "ghcr.io/distlock-dev/distlock:v" + upgrade.version; got != want {
			t.Errorf("the image is %s, want %s", got, want)
		}
	}
}

// The chart installs with the values of the production checklist, and Jobs continue through every Helm operation.
func TestChart_JobsSurviveHelmOperations(t *testing.T) {
	s := newHelmCluster(t)
	s.createPrometheusCRDs()
	s.helm("install", "one", env.Chart(t), "--namespace=locks", "--create-namespace", "-f", productionValues(t))
	s.expectProductionObjects("locks")
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	stop := s.startController("locks")
	s.CreateLock("ledger")
	end := filepath.Join(t.TempDir(), "end")
	s.Create(job("first", "sh", "-c", "until [ -e "+end+" ]; do sleep 0.1; done"))
	first := s.AwaitJob("first", "as expected", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Ready, 0) == 1 })
	s.Create(job("second", "sleep", "1000"))
	second := s.AwaitJob("second", "as expected", func(j *batchv1.Job) bool { return len(j.Status.Conditions) > 0 })
	asBefore := func(after string) {
		t.Helper()
		for _, before := range []*batchv1.Job{first, second} {
			if now := s.AwaitJob(before.Name, "as expected", func(*batchv1.Job) bool { return true }); now.UID != before.UID || now.Generation != before.Generation || now.DeletionTimestamp != nil {
				t.Errorf("after %s, %s is %+v", after, now.Name, now)
			}
		}
	}

	for _, args := range [][]string{{"two", "--namespace=locks"}, {"one", "--namespace=default"}, {"two", "--namespace=default", "--take-ownership"}} {
		if _, err := s.try(t.Context(), append([]string{"install", args[0], env.Chart(t)}, args[1:]...)...); err == nil || !strings.Contains(err.Error(), `Helm release "one" in namespace "locks"`) {
			t.Errorf("a second installation (%q): %v", args, err)
		}
	}

	s.helm("upgrade", "one", env.Chart(t), "--namespace=locks", "--set=replicas=1")
	asBefore("an upgrade")
	s.helm("rollback", "one", "1", "--namespace=locks")
	asBefore("a rollback")
	if got := s.gates(); got != "policy" {
		t.Errorf("the gate is %q", got)
	}

	stop()
	s.helm("uninstall", "one", "--namespace=locks")
	asBefore("an uninstall")
	if out, err := s.try(t.Context(), "install", "two", env.Chart(t), "--namespace=other", "--create-namespace"); err == nil {
		t.Errorf("the CRDs of another release were changed: %s", out)
	}
	s.helm("install", "two", env.Chart(t), "--namespace=other", "--create-namespace", "--take-ownership")
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	defer s.startController("other")()
	asBefore("another installation")
	fixture.Must(t, os.WriteFile(end, nil, 0o600))
	second = s.AwaitJob("second", "as expected", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Ready, 0) == 1 })
	if one, two := fixture.Token(first), fixture.Token(second); one == 0 || two <= one {
		t.Errorf("the tokens are %d and %d", one, two)
	}
}

// The control plane can't reach the webhook's Service. So no Job is created here.
func TestChart_GateSwitchWithoutGap_Weekly(t *testing.T) {
	s := newHelmCluster(t)
	upgrade := func(gate, want string) {
		t.Helper()
		notes := s.helm("upgrade", "--install", "one", env.Chart(t), "--namespace=locks", "--create-namespace", "--set=gate="+gate)
		if got := s.gates(); got != want {
			t.Errorf("with gate=%s, there are %q, want %q", gate, got, want)
		}
		if both := strings.Contains(want, " "); both != strings.Contains(notes, "run the same `helm upgrade` again") {
			t.Errorf("with gate=%s, helm says\n%s", gate, notes)
		}
	}
	upgrade("policy", "policy")
	upgrade("webhook", "policy webhook")
	upgrade("webhook", "policy webhook") // it is not served yet
	_, err := s.Kubectl(t.Context(), "patch", "mutatingwebhookconfiguration", "distlock-gate", "--type=json",
		`-p=[{"op": "add", "path": "/webhooks/0/clientConfig/caBundle", "value": "`+"LS0tLS1CRUdJTg=="+`"}]`)
	fixture.Must(t, err)
	upgrade("webhook", "policy webhook") // the controller's pods are not ready
	_, err = s.Kubectl(t.Context(), "patch", "deployment", "distlock-controller-manager", "--namespace=locks", "--subresource=status", "--type=merge",
		`-p={"status": {"replicas": 1, "readyReplicas": 1}}`)
	fixture.Must(t, err)
	upgrade("webhook", "webhook")
	upgrade("auto", "policy webhook")
	upgrade("auto", "policy")
}

// startController runs the controller as the service account of the chart's namespace.
func (s helmCluster) startController(namespace string) (stop func()) {
	s.t.Helper()
	kubeconfig, err := s.ServiceAccountKubeconfig(s.t.Context(), namespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(s.t, err)
	r := faults.StartReplica(s.t, s.Cluster, faults.ReplicaOptions{Kubeconfig: kubeconfig, Once: true})
	return func() { fixture.Must(s.t, r.Stop()) }
}

func job(name string, command ...string) *batchv1.Job {
	return fixture.WithGrace(1, fixture.Job("work", name, "ledger", command...))
}
