package pipelines

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// installTekton applies Tekton's own manifests, except for its Deployments and webhooks. The tests use only the stored API
// versions, which need no conversion.
const installTekton = `cd "$(go list -C hack/tools/tekton -m -f '{{.Dir}}' github.com/tektoncd/pipeline)/config"
for manifest in 100-* 20* 300-crds config-*; do kubectl apply --server-side -f "$manifest"; done
kubectl wait --for=condition=Established --timeout=3m crd --all`

// startTekton runs the controller that hack/tools/tekton pins, until the test ends.
func startTekton(t *testing.T) {
	t.Helper()
	testEnv.Shell(t, env.Root(t), "", installTekton)
	programs := filepath.Join(env.Root(t), "bin", "tekton")
	serveContainers(t, filepath.Join(programs, "entrypoint"))
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), "tekton-pipelines", "tekton-pipelines-controller")
	fixture.Must(t, err)
	command := []string{filepath.Join(programs, "controller"), "-disable-ha", "-kubeconfig=" + kubeconfig, "-shell-image-win=example.com/unused"}
	for _, image := range []string{"entrypoint", "nop", "sidecarlogresults", "workingdirinit", "shell"} {
		command = append(command, "-"+image+"-image=example.com/"+image)
	}
	startProgram(t, t.TempDir(), []string{"SYSTEM_NAMESPACE=tekton-pipelines", "METRICS_DOMAIN=tekton.dev/pipeline"}, command...)
}

// containers is a webhook that adds what Tekton needs and the pod runner lacks: shared volumes, service account credentials
// and termination messages.
type containers struct {
	dir, entrypoint, script, path string
}

func serveContainers(t *testing.T, entrypoint string) {
	t.Helper()
	script, err := filepath.Abs("testdata/container.sh")
	fixture.Must(t, err)
	server := httptest.NewTLSServer(&admission.Webhook{Handler: containers{t.TempDir(), entrypoint, script, pathWithPlugin(t)}})
	t.Cleanup(server.Close)
	configuration := &admissionregistrationv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "tekton-containers"},
		Webhooks: []admissionregistrationv1.MutatingWebhook{{
			Name: "containers.example.com",
			ClientConfig: admissionregistrationv1.WebhookClientConfig{
				URL:      &server.URL,
				CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			},
			ObjectSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"app.kubernetes.io/managed-by": "tekton-pipelines"}},
			Rules: []admissionregistrationv1.RuleWithOperations{
				podRule(admissionregistrationv1.Create, "pods"),
				podRule(admissionregistrationv1.Update, "pods/status"),
			},
			SideEffects:             new(admissionregistrationv1.SideEffectClassNoneOnDryRun),
			AdmissionReviewVersions: []string{"v1"},
		}},
	}
	fixture.Must(t, testEnv.Client().Create(t.Context(), configuration))
	t.Cleanup(func() { fixture.Must(t, testEnv.Client().Delete(context.WithoutCancel(t.Context()), configuration)) })
}

func podRule(operation admissionregistrationv1.OperationType, resource string) admissionregistrationv1.RuleWithOperations {
	return admissionregistrationv1.RuleWithOperations{
		Operations: []admissionregistrationv1.OperationType{operation},
		Rule:       admissionregistrationv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{resource}},
	}
}

func (c containers) Handle(ctx context.Context, request admission.Request) admission.Response {
	pod := &corev1.Pod{}
	if err := json.Unmarshal(request.Object.Raw, pod); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	root := filepath.Join(c.dir, pod.Namespace, pod.Name)
	if request.SubResource == "status" {
		addTerminationMessages(pod, root)
	} else if err := c.prepare(ctx, pod, root); err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	changed, err := json.Marshal(pod)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	return admission.PatchResponseFromRaw(request.Object.Raw, changed)
}

// prepare creates the pod's volumes below root, and runs its containers there.
func (c containers) prepare(ctx context.Context, pod *corev1.Pod, root string) error {
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(ctx, pod.Namespace, pod.Spec.ServiceAccountName)
	errs := []error{err}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			container := &list[i]
			for _, mount := range container.VolumeMounts {
				if strings.HasPrefix(mount.MountPath, "/tekton/") {
					errs = append(errs, os.MkdirAll(filepath.Join(root, mount.MountPath), 0o700))
				}
			}
			if at := slices.Index(container.Args, "-termination_path"); at >= 0 {
				container.Args[at+1] = terminationPath(container.Name)
			}
			container.Command = append([]string{"unshare", "--mount", c.script, root}, container.Command...)
			container.Env = append(container.Env, corev1.EnvVar{Name: "KUBECONFIG", Value: kubeconfig},
				corev1.EnvVar{Name: "PATH", Value: c.path}, corev1.EnvVar{Name: "HOME", Value: "/tekton/home"})
		}
	}
	image := filepath.Join(root, "ko-app")
	errs = append(errs,
		os.RemoveAll(image),
		os.Mkdir(image, 0o700),
		os.Symlink(c.entrypoint, filepath.Join(image, "entrypoint")),
		os.WriteFile(filepath.Join(root, "tekton", "downward", "ready"), []byte("READY"), 0o600),
	)
	return errors.Join(errs...)
}

func terminationPath(container string) string { return "/tekton/termination-" + container }

func addTerminationMessages(pod *corev1.Pod, root string) {
	for _, status := range pod.Status.ContainerStatuses {
		message, err := os.ReadFile(filepath.Join(root, terminationPath(status.Name)))
		if err == nil && status.State.Terminated != nil {
			status.State.Terminated.Message = string(message)
		}
	}
}

func (r pipelineRun) logIfFailed() {
	if !r.t.Failed() {
		return
	}
	ctx := context.WithoutCancel(r.t.Context())
	runs, err := testEnv.Kubectl(ctx, "get", "pipelineruns,taskruns", "--namespace", r.namespace, "--output=custom-columns=NAME:.metadata.name,STATUS:.status.conditions[0].message")
	pods := &corev1.PodList{}
	err = errors.Join(err, testEnv.Client().List(ctx, pods, client.InNamespace(r.namespace)))
	r.t.Logf("the runs (error %v):\n%s", err, runs)
	for _, pod := range pods.Items {
		for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			log, _ := os.ReadFile(testEnv.Pods.LogFile(&pod, container.Name)) // there is none before its start
			r.t.Logf("%s/%s printed:\n%s", pod.Name, container.Name, log)
		}
	}
}
