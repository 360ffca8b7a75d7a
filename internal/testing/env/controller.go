package env

import (
	"os"
	"path/filepath"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// RunController runs the controller as a pod from its Deployment's template, so that deleting its namespace stops it.
// It returns once the pod is created, and does nothing if it already exists. The Env must have the option Pods.
func (e *Env) RunController(t *testing.T) {
	t.Helper()
	suite.NeedControlPlane(t)
	kubeconfig, err := e.ServiceAccountKubeconfig(t.Context(), v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	manifest, err := os.ReadFile(filepath.Join(Root(t), "config", "manager", "manager.yaml"))
	fixture.Must(t, err)
	deployment := &appsv1.Deployment{}
	if err := yaml.UnmarshalStrict(manifest, deployment); err != nil {
		t.Fatal(err)
	}
	template := deployment.Spec.Template
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace = deployment.Namespace
	pod.Name = deployment.Name
	c := &pod.Spec.Containers[0]
	c.Command = []string{BuildController(t)}
	c.Args = []string{"--leader-elect", "--health-probe-bind-address=0"} // other processes on this machine may use the same port
	if e.stopGate != nil {                                               // the Env serves the webhook
		c.Args = append(c.Args, WithoutWebhook)
	}
	c.Env = []corev1.EnvVar{{Name: "KUBECONFIG", Value: kubeconfig}}
	if err := e.client.Create(t.Context(), pod); client.IgnoreAlreadyExists(err) != nil {
		t.Fatal(err)
	}
	// The name of the log file includes the UID, which Create does not return for an existing pod.
	if err := e.client.Get(t.Context(), client.ObjectKeyFromObject(pod), pod); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if log, err := os.ReadFile(e.Pods.LogFile(pod, c.Name)); t.Failed() {
			t.Logf("the controller's log (error %v):\n%s", err, log)
		}
	})
}

// BuildController returns the path of this tree's controller.
func BuildController(t *testing.T) string {
	t.Helper()
	program, err := build.Controller()
	fixture.Must(t, err)
	return program
}

// BuildPlugin returns the path of this tree's kubectl plugin.
func BuildPlugin(t *testing.T) string {
	t.Helper()
	program, err := build.Plugin()
	fixture.Must(t, err)
	return program
}

// Root returns the root of the source tree.
func Root(t *testing.T) string {
	t.Helper()
	dir, err := assets.Root()
	fixture.Must(t, err)
	return dir
}
