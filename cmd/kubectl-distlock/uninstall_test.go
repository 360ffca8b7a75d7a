package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// DistLock is uninstalled step by step, and no Job is resumed before the last step.
func TestWaiting_ResumeAfterUninstall_Slow(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	e := env.New(t)
	c, ns := e.Client(), e.Namespace(t)
	for _, name := range []string{"one", "two", "three", "four"} {
		fixture.Must(t, c.Create(t.Context(), fixture.Job(ns, name, "ledger")))
	}
	plugin := func(args ...string) result {
		var out, errOut bytes.Buffer
		all := append([]string{"--kubeconfig", e.Kubeconfig(), "-n", ns}, args...)
		code := execute(t.Context(), all, genericiooptions.IOStreams{In: strings.NewReader(""), Out: &out, ErrOut: &errOut})
		return result{out.String(), errOut.String(), code}
	}
	kubectl := func(args ...string) {
		t.Helper()
		if _, err := e.Kubectl(t.Context(), args...); err != nil {
			t.Fatal(err)
		}
	}
	root := env.Root(t)

	plugin("waiting", "--resume", "--all").expectExit(t, cli.ExitFailed, "policy distlock-gate-jobs exists")
	kubectl("delete", "-f", root+"/config/policy/gate-jobs.yaml")
	plugin("waiting", "--resume", "--all").expectExit(t, cli.ExitFailed, "policy distlock-guard-jobs exists")
	kubectl("delete", "-k", root+"/config/policy", "--ignore-not-found")
	controller := deployment()
	fixture.Must(t, c.Create(t.Context(), controller))
	plugin("waiting", "--resume", "--all").expectExit(t, cli.ExitFailed, "controller default/distlock-controller-manager exists")
	fixture.Must(t, c.Delete(t.Context(), controller))
	// The CRDs may remain, as they do after helm uninstall.
	resumed(t, func() result { return plugin("waiting", "--resume", "four") })

	kubectl("delete", "-k", root+"/config/crd")
	fixture.Must(t, fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		return strings.Contains(plugin("list").err, "not installed"), nil // the API server forgets the kinds a moment later
	}))
	plugin("list").expectExit(t, cli.ExitFailed, "not installed")
	if out := plugin("waiting").expectSuccess(t).out; !strings.Contains(out, "one") || strings.Count(out, "\n") != 4 {
		t.Errorf("lists\n%s", out)
	}
	resumed(t, func() result { return plugin("waiting", "--resume", "two") })
	wantSuspended(t, c, ns, map[string]bool{"one": true, "two": false, "three": true})
	plugin("waiting", "--resume", "two").expectExit(t, cli.ExitFailed, "JOB")
	plugin("waiting", "--resume", "--all").expectExit(t, 0, "job.batch/one", "job.batch/three")
	wantSuspended(t, c, ns, map[string]bool{"one": false, "two": false, "three": false})
	plugin("waiting", "--resume", "--all").expectExit(t, 0, "no Jobs are waiting")
}

// resumed retries the resume command until the deleted policies are no longer in effect.
func resumed(t *testing.T, plugin func() result) {
	t.Helper()
	var last result
	err := fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		last = plugin()
		if last.code != 0 && !strings.Contains(last.err, "spec.suspend: is managed by DistLock") {
			t.Fatalf("rejected for another reason than the guard's: %s", last.err)
		}
		return last.code == 0, nil
	})
	if err != nil {
		t.Fatalf("never resumed: %s", last.err)
	}
}

func wantSuspended(t *testing.T, c client.Client, ns string, want map[string]bool) {
	t.Helper()
	for name, suspended := range want {
		j := &batchv1.Job{}
		fixture.Must(t, c.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: name}, j))
		if ptr.Deref(j.Spec.Suspend, false) != suspended {
			t.Errorf("Job %s is suspended: %t", name, !suspended)
		}
	}
}

func deployment() *appsv1.Deployment {
	app := map[string]string{"app.kubernetes.io/name": "distlock", "app.kubernetes.io/component": "controller-manager"}
	return &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: v1alpha1.ControllerServiceAccount, Labels: app},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32), Selector: &metav1.LabelSelector{MatchLabels: app},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: app},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/controller"}}},
			},
		},
	}
}
