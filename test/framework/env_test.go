// Package framework tests the control plane and pod runner of internal/testing. Its
// subdirectories provide what only this module needs: database servers and real nodes.
package framework

import (
	"context"
	"os"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	shared    *env.Env
	clientset kubernetes.Interface
)

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) (err error) {
		shared = e
		clientset, err = kubernetes.NewForConfig(e.Config())
		return err
	}, env.Pods))
}

// This test does not wait, because the policies must be in effect before the first test starts.
func TestEnv_PoliciesInEffect(t *testing.T) {
	job := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: shared.Namespace(t), Name: "gated",
			Annotations: map[string]string{v1alpha1.LockAnnotation: "lock"},
		},
		Spec: batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever,
			Containers:    []corev1.Container{{Name: "main", Image: "example.com/work"}},
		}}},
	}
	fixture.Must(t, shared.Client().Create(t.Context(), job, client.DryRunAll))
	if !ptr.Deref(job.Spec.Suspend, false) {
		t.Error("the Job was not gated")
	}
	job.Annotations["distlock.dev/unknown"] = "x"
	job.ResourceVersion = ""
	if err := shared.Client().Create(t.Context(), job, client.DryRunAll); err == nil {
		t.Error("an unknown annotation was let through")
	}
}

// The controller acts under its own service account.
func TestEnv_ControllerUsesOwnAccount(t *testing.T) {
	config, err := shared.ControllerConfig(t.Context())
	fixture.Must(t, err)
	c, err := client.NewWithWatch(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	if err := c.List(t.Context(), &v1alpha1.LockClaimList{}); err != nil {
		t.Error(err)
	}
	if err := c.List(t.Context(), &corev1.SecretList{}); err == nil {
		t.Error("it may read Secrets")
	}
}
