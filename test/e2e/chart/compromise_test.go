package chart

// These tests follow "Recover from a compromise" on the Security page. The controller's Deployment gets pods, which run
// nothing. In place of a kubelet, a test requests a token for one of them, and runs the controller as a process with it.

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	securityPage = "docs/operations/security.md"
	system       = v1alpha1.ControllerNamespace
)

// The documented steps revoke the controller's token and the webhook's key, and undo the changes to the webhook and to a
// CronJob. A holder keeps its lock and its pod meanwhile.
func TestCompromise_Controller_Weekly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ gate, manifest string }{
		"kubectl, policy gate":  {gate: "policy", manifest: "install.yaml"},
		"kubectl, webhook gate": {gate: "webhook", manifest: "install-older.yaml"},
		"Helm, policy gate":     {gate: "policy"},
		"Helm, webhook gate":    {gate: "webhook"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHelmCluster(t, withDeployments)
			webhook := c.gate == "webhook"
			if !webhook {
				env.RequireMutatingPolicies(t, s.Cluster)
			}
			reinstall := s.install(c.gate, c.manifest)
			old := s.runControllerPod(webhook)
			oldMetricsCertificate := old.metricsCertificate(t)
			dir := t.TempDir()
			holder := s.startHolderAndWaiter(dir)
			s.shell(applyCronJob)
			var oldKey tls.Certificate
			if webhook {
				oldKey = s.webhookKey()
				if !s.trustsWebhookKey(oldKey, old) {
					t.Fatal("the API server does not trust the webhook's key")
				}
				s.leaveWebhookChanges()
			}

			s.follow("stop")
			if pods := s.shell("kubectl get pods -o name -n " + system); pods != "" {
				t.Errorf("after step 1, the controller has the pods %s", pods)
			}
			s.awaitTokenStatus(old.token, http.StatusUnauthorized)
			fixture.Must(t, old.Stop())
			s.follow("scraper")
			s.shell("kubectl delete cronjob nightly")
			if webhook {
				s.follow("webhook")
			}
			reinstall()
			current := s.runControllerPod(webhook)
			s.shell(applyCronJob)

			if status := s.tokenStatus(old.token); status != http.StatusUnauthorized {
				t.Errorf("after the installation, the old token gets %d", status)
			}
			if bytes.Equal(current.metricsCertificate(t), oldMetricsCertificate) {
				t.Error("the metrics endpoint has its old key")
			}
			if webhook && s.trustsWebhookKey(oldKey, current) {
				t.Error("the API server trusts the webhook's old key")
			}
			if account := s.shell(cronJobAccount); account != "" {
				t.Errorf("the CronJob has the service account %s", account)
			}
			s.awaitDoctor("gate         ok")
			s.finishHolderAndWaiter(dir, holder)
		})
	}
}

// The documented steps revoke the token for Prometheus, although Helm recreates its Secret.
func TestCompromise_ScraperToken_Weekly(t *testing.T) {
	s := newHelmCluster(t, withDeployments)
	s.shell(createServiceMonitorCRD)
	s.helm("install", "distlock", env.Chart(t), "-n", system, "--create-namespace", "--set=serviceMonitor.enabled=true,serviceMonitor.tokenSecret=true")
	webhook, err := s.NeedsWebhook()
	fixture.Must(t, err)
	controller := s.runControllerPod(webhook)
	dir := t.TempDir()
	holder := s.startHolderAndWaiter(dir)
	old := s.scraperToken()
	controller.awaitScrapeStatus(t, old, http.StatusOK)

	s.follow("scraper")
	s.awaitTokenStatus(old, http.StatusUnauthorized)
	if webhook { // Helm would restore the Service in the configuration, beside this test's URL
		fixture.Must(t, s.admin.Delete(t.Context(), webhookConfiguration()))
	}
	s.reinstallWithHelm()
	if webhook {
		s.routeWebhooks(controller)
	}

	token := s.scraperToken()
	if token == old {
		t.Fatal("the old token was issued again")
	}
	controller.awaitScrapeStatus(t, token, http.StatusOK)
	controller.awaitScrapeStatus(t, old, http.StatusUnauthorized)
	s.finishHolderAndWaiter(dir, holder)
}

const (
	applyCronJob = `kubectl apply -f - <<'END'
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly, annotations: {distlock.dev/lock: ledger}}
spec:
  schedule: "0 3 1 1 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work}]}}}}
END
`
	cronJobAccount          = "kubectl get cronjob nightly -o jsonpath='{.spec.jobTemplate.spec.template.spec.serviceAccountName}'"
	createServiceMonitorCRD = `kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
until kubectl get servicemonitors; do :; done
`
)

func withDeployments(o *cluster.Options) {
	o.ControllerManagerArgs = []string{"--controllers=deployment-controller,replicaset-controller"} // adds to the others
}

// shell runs commands in the namespace of the workloads, and returns their output.
func (s helmCluster) shell(script string) string {
	s.t.Helper()
	return (&env.Env{Cluster: s.Cluster}).Shell(s.t, s.t.TempDir(), "work", script)
}

// follow runs a block of commands from the Security page.
func (s helmCluster) follow(name string) {
	s.t.Helper()
	s.shell(env.Commands(s.t, securityPage, name))
}

// install applies a manifest from dist, or installs the chart if there is none. It returns the step that repeats that.
func (s helmCluster) install(gate, manifest string) (again func()) {
	s.t.Helper()
	if manifest == "" {
		s.helm("install", "distlock", env.Chart(s.t), "-n", system, "--create-namespace", "--set=gate="+gate)
		return s.reinstallWithHelm
	}
	apply := func() {
		_, err := s.Kubectl(s.t.Context(), "apply", "--server-side", "-f", filepath.Join(env.Root(s.t), "dist", manifest))
		fixture.Must(s.t, err)
	}
	apply()
	return apply
}

func (s helmCluster) reinstallWithHelm() {
	s.t.Helper()
	variables := map[string]string{"chart": env.Chart(s.t), "chart_version": "0.0.0"}
	words := strings.Fields(env.Commands(s.t, securityPage, "reinstall"))
	for i, word := range words {
		words[i] = os.Expand(word, func(name string) string { return variables[name] })
	}
	s.helm(words[1:]...)
}

// controllerPod is a controller process that has the token of one of the Deployment's pods.
type controllerPod struct {
	*faults.Replica
	token          string
	webhookAddress string
}

// runControllerPod returns once Jobs are gated.
func (s helmCluster) runControllerPod(webhook bool) controllerPod {
	s.t.Helper()
	ctx := s.t.Context()
	pod := fixture.AwaitAny(s.t, s.admin, system, "running", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	token, err := s.Kubectl(ctx, "create", "token", pod.Spec.ServiceAccountName, "-n", system, "--bound-object-kind=Pod", "--bound-object-name="+pod.Name)
	fixture.Must(s.t, err)
	ports, err := cluster.FreePorts(ctx, 1)
	fixture.Must(s.t, err)
	p := controllerPod{token: strings.TrimSpace(string(token)), webhookAddress: fmt.Sprint("127.0.0.1:", ports[0])}
	fixture.Must(s.t, s.AwaitCRDs(ctx))
	fixture.Must(s.t, s.AwaitPolicies(ctx))
	s.awaitTokenStatus(p.token, http.StatusOK)
	p.Replica = faults.StartReplica(s.t, s.Cluster, faults.ReplicaOptions{
		Kubeconfig: s.kubeconfigWith(p.token), Once: true, Flags: []string{"--metrics-secure", "--webhook-bind-address=" + p.webhookAddress},
	})
	if webhook {
		s.routeWebhooks(p)
	}
	return p
}

// kubeconfigWith returns the path of a kubeconfig that has only a token.
func (s helmCluster) kubeconfigWith(token string) string {
	s.t.Helper()
	config, err := clientcmd.LoadFromFile(s.Kubeconfig())
	fixture.Must(s.t, err)
	for _, user := range config.AuthInfos {
		user.ClientCertificateData = nil
		user.ClientKeyData = nil
		user.Token = token
	}
	path := filepath.Join(s.t.TempDir(), "kubeconfig")
	fixture.Must(s.t, clientcmd.WriteToFile(*config, path))
	return path
}

// tokenStatus returns the status with which the API server responds to a token's request for the locks.
func (s helmCluster) tokenStatus(token string) int {
	s.t.Helper()
	config := rest.AnonymousClientConfig(s.Config())
	c, err := rest.HTTPClientFor(config)
	fixture.Must(s.t, err)
	status, _ := get(s.t, c, config.Host+"/apis/distlock.dev/v1alpha1/distlocks", token)
	return status
}

func (s helmCluster) awaitTokenStatus(token string, want int) {
	s.t.Helper()
	fixture.Until(s.t, fmt.Sprint("the API server responds with ", want), func() bool { return s.tokenStatus(token) == want })
}

// scrape returns the status of a request to the metrics endpoint, and the endpoint's certificate.
func (p controllerPod) scrape(t *testing.T, token string) (status int, certificate []byte) {
	t.Helper()
	selfSigned := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	return get(t, &http.Client{Transport: &http.Transport{TLSClientConfig: selfSigned, DisableKeepAlives: true}}, "https://"+p.Metrics+"/metrics", token)
}

func (p controllerPod) awaitScrapeStatus(t *testing.T, token string, want int) {
	t.Helper()
	fixture.Until(t, fmt.Sprint("the metrics endpoint responds with ", want), func() bool {
		status, _ := p.scrape(t, token)
		return status == want
	})
}

func (p controllerPod) metricsCertificate(t *testing.T) (certificate []byte) {
	t.Helper()
	fixture.Until(t, "the metrics are served", func() bool {
		_, certificate = p.scrape(t, p.token)
		return certificate != nil
	})
	return certificate
}

// get returns the status of an HTTPS request and the server's certificate, or zero values if there is no response.
func get(t *testing.T, c *http.Client, url, token string) (status int, certificate []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	fixture.Must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := c.Do(request)
	if err != nil {
		return 0, nil
	}
	fixture.Must(t, response.Body.Close())
	return response.StatusCode, response.TLS.PeerCertificates[0].Raw
}

func (s helmCluster) scraperToken() string {
	s.t.Helper()
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: system, Name: "distlock-metrics-scraper"}}
	secret = fixture.Await(s.t, s.admin, secret, "given a token", func(o *corev1.Secret) bool { return len(o.Data[corev1.ServiceAccountTokenKey]) > 0 })
	return string(secret.Data[corev1.ServiceAccountTokenKey])
}

// startHolderAndWaiter creates two Jobs that fail if they overlap, and returns the first while it is running.
func (s helmCluster) startHolderAndWaiter(dir string) *batchv1.Job {
	s.t.Helper()
	work := "cd '" + dir + "' && mkdir busy && until [ -e end ]; do sleep 0.1; done && rmdir busy"
	withoutRetries := func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32(0)) }
	s.CreateLock("ledger")
	s.CreateJob(job("holder", "sh", "-c", work), withoutRetries)
	holder := s.AwaitJob("holder", "running", fixture.Running)
	s.CreateJob(job("waiter", "sh", "-c", work), withoutRetries)
	s.AwaitLock("ledger", "waited for", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	return holder
}

// finishHolderAndWaiter checks that the holder was never interrupted, and that the waiter runs only after it.
func (s helmCluster) finishHolderAndWaiter(dir string, holder *batchv1.Job) {
	s.t.Helper()
	// A new request shows that the current controller has reconciled the lock.
	s.CreateClaim("last", "ledger")
	s.AwaitLock("ledger", "held by the holder, with two waiters", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 2 && len(l.Status.Holders) == 1 && l.Status.Holders[0].FencingToken == fixture.Token(holder)
	})
	fixture.Must(s.t, os.WriteFile(filepath.Join(dir, "end"), nil, 0o600))
	if first := s.AwaitJob("holder", "finished", fixture.Finished); !fixture.Complete(first) || first.Generation != holder.Generation {
		s.t.Errorf("the holder was interrupted: %+v", first)
	}
	if second := s.AwaitJob("waiter", "finished", fixture.Finished); !fixture.Complete(second) || fixture.Token(second) <= fixture.Token(holder) {
		s.t.Errorf("the waiter has overlapped, or has an old token: %+v", second)
	}
}

// awaitDoctor waits until doctor prints a text. Its exit code is ignored, because the controller's pods run nothing.
func (s helmCluster) awaitDoctor(want string) {
	s.t.Helper()
	var report string
	if !fixture.Eventually(s.t, func() bool {
		report = s.shell("'" + env.BuildPlugin(s.t) + "' doctor -A || true")
		return strings.Contains(report, want)
	}) {
		s.t.Fatalf("want %q in\n%s", want, report)
	}
}

func webhookConfiguration() *admissionregistrationv1.MutatingWebhookConfiguration {
	return &admissionregistrationv1.MutatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: policy.WebhookName}}
}

func (s helmCluster) patchWebhook(name, fields string) {
	s.t.Helper()
	patch := fmt.Appendf(nil, `{"webhooks": [{"name": %q, %s}]}`, name, fields)
	fixture.Must(s.t, s.admin.Patch(s.t.Context(), webhookConfiguration(), client.RawPatch(types.StrategicMergePatchType, patch)))
}

// routeWebhook sends a webhook's calls to a loopback address, because Services do not work here.
func (s helmCluster) routeWebhook(name, address string) {
	s.t.Helper()
	path := policy.WebhookPath("distlock-" + strings.TrimSuffix(name, ".distlock.dev"))
	s.patchWebhook(name, fmt.Sprintf(`"clientConfig": {"service": null, "url": %q}`, "https://"+address+path))
}

// routeWebhooks sends all calls to a controller, and returns once Jobs are gated. The webhook that AwaitGate calls comes last.
func (s helmCluster) routeWebhooks(to controllerPod) {
	s.t.Helper()
	shipped, err := policy.Webhooks(system)
	fixture.Must(s.t, err)
	for _, w := range shipped.Webhooks {
		if w.Name != jobsWebhook {
			s.routeWebhook(w.Name, to.webhookAddress)
		}
	}
	s.routeWebhook(jobsWebhook, to.webhookAddress)
	fixture.Must(s.t, s.AwaitGate(s.t.Context()))
}

const jobsWebhook = "gate-jobs.distlock.dev"

// webhookKey returns the webhook's only certificate, with its key.
func (s helmCluster) webhookKey() tls.Certificate {
	s.t.Helper()
	secret := &corev1.Secret{}
	fixture.Must(s.t, s.admin.Get(s.t.Context(), client.ObjectKey{Namespace: system, Name: policy.WebhookName}, secret))
	byExtension := map[string][]byte{}
	for name, content := range secret.Data {
		byExtension[filepath.Ext(name)] = content
	}
	key, err := tls.X509KeyPair(byExtension[".crt"], byExtension[".key"])
	fixture.Must(s.t, err)
	return key
}

// trustsWebhookKey reports whether the API server sends a Job to a server that has a key. Afterwards, the controller
// gets the calls again.
func (s helmCluster) trustsWebhookKey(key tls.Certificate, controller controllerPod) bool {
	s.t.Helper()
	var called atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { called.Store(true) }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{key}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	s.routeWebhook(jobsWebhook, server.Listener.Addr().String())
	fixture.Must(s.t, fixture.Poll(s.t.Context(), func(ctx context.Context) (bool, error) {
		err := s.admin.Create(ctx, job("probe"), client.DryRunAll)
		isRejected := err != nil && strings.Contains(err.Error(), "x509")
		return called.Load() || isRejected, nil
	}))
	s.routeWebhooks(controller)
	return called.Load()
}

// leaveWebhookChanges widens a selector and adds a field to the CronJob. Doctor reports the first, and applying the
// CronJob again keeps the second.
func (s helmCluster) leaveWebhookChanges() {
	s.t.Helper()
	s.patchWebhook("gate-late-jobs.distlock.dev", `"namespaceSelector": null`)
	s.awaitDoctor("WebhookWidened")
	s.shell(`kubectl patch cronjob nightly -p '{"spec": {"jobTemplate": {"spec": {"template": {"spec": {"serviceAccountName": "other"}}}}}}'`)
	s.shell(applyCronJob)
	if account := s.shell(cronJobAccount); account != "other" {
		s.t.Errorf("applying the CronJob has set its service account to %q, although the page says that it keeps added fields", account)
	}
}
