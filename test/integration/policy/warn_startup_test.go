package policy

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A startup lock's key with an undefined variable causes a warning, because all pods would share it.
func TestWarnWorkloads_UnexpandedKey(t *testing.T) {
	const warning = "--key refers to $(NODE_NAME)"
	key := []string{"--key=$(NODE_NAME)"}
	settings := &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "settings"}}
	for name, c := range map[string]struct {
		init corev1.Container
		want string
	}{
		"undefined":     {corev1.Container{Args: key, Env: []corev1.EnvVar{{Name: "NODE"}}}, warning},
		"two arguments": {corev1.Container{Args: []string{"--key", "node-$(NODE_NAME)"}}, warning},
		"defined":       {corev1.Container{Args: key, Env: []corev1.EnvVar{{Name: "NODE_NAME"}}}, ""},
		"maybe defined": {corev1.Container{Args: key, EnvFrom: []corev1.EnvFromSource{{ConfigMapRef: settings}}}, ""},
		"no key":        {corev1.Container{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.init.Name, c.init.Image = "turn", "example.com/distlock"
			c.init.Command = []string{"kubectl-distlock", "acquire", "starts", "--until-ready", "--for=10m"}
			pods := newTemplate(labelPods("app", "x")).Spec.Template
			pods.Spec.RestartPolicy = corev1.RestartPolicyAlways
			pods.Spec.InitContainers = []corev1.Container{c.init}
			expectWarningOnCreate(t, c.want, &appsv1.Deployment{
				ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "app"},
				Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: pods.Labels}, Template: pods},
			})
		})
	}
}
