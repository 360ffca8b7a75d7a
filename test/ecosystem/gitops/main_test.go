// Package gitops runs real Argo CD, kustomize-controller and helm-controller. Each gets an empty cluster, installs DistLock
// there, and then deploys locked workloads. `make test-gitops` installs them. Argo CD listens on all addresses, so these
// tests run only under hack/loopback.sh.
package gitops

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const guide = "docs/jobs/integrations.md"

func TestMain(m *testing.M) {
	if os.Getenv("DISTLOCK_TEST_LOOPBACK") != "true" {
		fmt.Println("SKIP: these tests need a network namespace with only loopback: run `make test-gitops`")
		return
	}
	suite.Prepare()
	log.SetLogger(logr.Discard())
	fixture.Timeout = 3 * time.Minute
	os.Exit(m.Run())
}

// site is a control plane that starts without DistLock.
type site struct {
	*cluster.Cluster
	admin client.WithWatch
	// base is the directory under config/ with the gate for this Kubernetes.
	base string
}

func newSite(t *testing.T) *site {
	t.Helper()
	c, err := cluster.Start(t.Context(), cluster.Options{})
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, c.Stop()) })
	s := &site{Cluster: c, base: "default"}
	s.admin, err = client.NewWithWatch(c.Config(), client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	older, err := c.NeedsWebhook()
	fixture.Must(t, err)
	if older {
		s.base = "older"
	}
	return s
}

// startController stands in for the Deployment that a tool has installed. Service addresses are on loopback, so the
// webhook listens on that of its Service, and the manifests need no change.
func (s *site) startController(t *testing.T) {
	t.Helper()
	command := []string{env.BuildController(t), "--health-probe-bind-address=0"}
	if s.base == "older" {
		service := &corev1.Service{}
		fixture.Must(t, s.admin.Get(t.Context(), client.ObjectKey{Namespace: v1alpha1.ControllerNamespace, Name: "distlock-gate"}, service))
		command = append(command, "--webhook-bind-address="+service.Spec.ClusterIP+":443")
	}
	kubeconfig, err := s.ServiceAccountKubeconfig(t.Context(), v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	start(t, []string{"KUBECONFIG=" + kubeconfig}, command...)
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	fixture.Must(t, s.AwaitGate(t.Context()))
}

// shell runs commands as the administrator.
func (s *site) shell(t *testing.T, dir, namespace, script string) string {
	t.Helper()
	return (&env.Env{Cluster: s.Cluster}).Shell(t, dir, namespace, script)
}

func (s *site) apply(t *testing.T, o *unstructured.Unstructured) {
	t.Helper()
	fixture.Must(t, s.admin.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(o), client.FieldOwner("test"), client.ForceOwnership))
}

// defineKinds creates CRDs without a schema, for the kinds of programs whose source the tests do not have.
func (s *site) defineKinds(t *testing.T, group, version, subresources string, plurals map[string]string) {
	t.Helper()
	for kind, plural := range plurals {
		s.apply(t, object(t, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]s.%[2]s},
			spec: {group: %[2]s, scope: Namespaced, names: {kind: %[3]s, plural: %[1]s}, versions: [{name: %[4]s, served: true, storage: true,
			subresources: %[5]s, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`, plural, group, kind, version, subresources))
	}
	fixture.Until(t, "the CRDs are established", func() bool {
		_, err := s.Kubectl(t.Context(), "wait", "--for=condition=Established", "crd", "--all")
		return err == nil
	})
}

func (s *site) createNamespace(t *testing.T, meta metav1.ObjectMeta) string {
	t.Helper()
	namespace := &corev1.Namespace{ObjectMeta: meta}
	fixture.Must(t, s.admin.Create(t.Context(), namespace))
	return namespace.Name
}

// start runs a program until the test ends, with an empty home directory. The end of its output is logged if the test fails.
func start(t *testing.T, variables []string, command ...string) {
	t.Helper()
	home := t.TempDir()
	output, err := os.Create(filepath.Join(home, "log"))
	fixture.Must(t, err)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = home
	cmd.Env = append([]string{"HOME=" + home, "TMPDIR=" + home, "PATH=" + filepath.Join(env.Root(t), "bin") + ":" + os.Getenv("PATH")}, variables...)
	cmd.Stdout, cmd.Stderr = output, output
	program, err := process.Start(cmd)
	fixture.Must(t, errors.Join(err, output.Close()))
	t.Cleanup(func() {
		program.Kill()
		if t.Failed() {
			text := readFile(t, output.Name())
			t.Logf("%q printed:\n%s", command, text[max(0, len(text)-4000):])
		}
	})
}

// object parses formatted YAML.
func object(t *testing.T, format string, args ...any) *unstructured.Unstructured {
	t.Helper()
	return &unstructured.Unstructured{Object: fields(t, fmt.Sprintf(format, args...))}
}

func fields(t *testing.T, text string) (parsed map[string]any) {
	t.Helper()
	fixture.Must(t, yaml.Unmarshal([]byte(text), &parsed))
	return parsed
}

// merge copies the fields of a patch into an object, recursively. null removes a field.
func merge(into, patch map[string]any) {
	for key, value := range patch {
		old, hasMap := into[key].(map[string]any)
		added, isMap := value.(map[string]any)
		switch {
		case value == nil:
			delete(into, key)
		case hasMap && isMap:
			merge(old, added)
		default:
			into[key] = value
		}
	}
}

// text returns a string field, or "".
func text(o map[string]any, path ...string) string {
	value, _, _ := unstructured.NestedString(o, path...)
	return value
}

// example returns a YAML block of the guide.
func example(t *testing.T, name string) string {
	t.Helper()
	found := regexp.MustCompile("(?s)<!-- " + name + ": run by [a-z/]+ -->\n```yaml\n(.*?)```").FindStringSubmatch(source(t, guide))
	if found == nil {
		t.Fatalf("%s has no example %q", guide, name)
	}
	return found[1]
}

// source returns a file of the repository.
func source(t *testing.T, path string) string {
	t.Helper()
	return readFile(t, filepath.Join(env.Root(t), path))
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	fixture.Must(t, err)
	return string(content)
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	fixture.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	fixture.Must(t, os.WriteFile(path, []byte(content), 0o600))
}
