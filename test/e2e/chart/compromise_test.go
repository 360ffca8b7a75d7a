package chart

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/env"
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

			s.shell(occupyLeadership)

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
			fixture.Until(t, "the new controller leads", func() bool {
				leader := s.shell(showLeader)
				return leader != "" && leader != "intruder"
			})
			s.finishHolderAndWaiter(dir, holder)
		})
	}
}

// The documented steps revoke the token for Prometheus, although Helm recreates its Secret.
func TestCompromise_ScraperToken_Weekly(t *testing.T) {
	s := newHelmCluster(t, withDeployments)
	s.createPrometheusCRDs()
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
	leaderLease      = "lease " + diagnosis.LeaderLease + " -n " + system
	showLeader       = "kubectl get " + leaderLease + " --ignore-not-found -o jsonpath='{.spec.holderIdentity}'"
	occupyLeadership = `kubectl apply --server-side --force-conflicts -n ` + system + ` -f - <<'END'
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: ` + diagnosis.LeaderLease + `}
spec: {holderIdentity: intruder, leaseDurationSeconds: 100000000}
END
`
	applyCronJob = `kubectl apply -f - <<'END'
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly, annotations: {distlock.dev/lock: ledger}}
spec:
  schedule: "0 3 1 1 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work}]}}}}
END
`
	cronJobAccount = "kubectl get cronjob nightly -o jsonpath='{.spec.jobTemplate.spec.template.spec.serviceAccountName}'"
)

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
