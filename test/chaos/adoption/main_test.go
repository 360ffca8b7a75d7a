// Package adoption deletes DistLock's policies and CRDs while a controller runs, and installs
// them again.
package adoption

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

var shared *env.Env

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error { shared = e; return nil }, env.Pods))
}

// testNamespace is a namespace with helpers for a test.
type testNamespace struct {
	*env.Env
	fixture.Workspace
	t  *testing.T
	ns string
}

func inNamespace(t *testing.T, e *env.Env, ns string) testNamespace {
	return testNamespace{e, fixture.In(t, e.Client(), ns), t, ns}
}

// newTestNamespace creates a namespace in which package invariants checks every stored version.
func newTestNamespace(t *testing.T, e *env.Env) testNamespace {
	t.Helper()
	s := inNamespace(t, e, e.Namespace(t))
	invariants.Enforce(t, e.Client(), s.ns)
	return s
}

// worker returns a Job whose pod ignores SIGTERM, and is killed after two seconds.
func (s testNamespace) worker(name, lock string, change ...func(*batchv1.Job)) *batchv1.Job {
	s.t.Helper()
	return s.CreateJob(fixture.WithGrace(2, fixture.Job(s.ns, name, lock, "sh", "-c", "trap '' TERM; sleep 1000")), change...)
}

func jobSpec(command string) batchv1.JobSpec {
	return fixture.WithGrace(2, fixture.Job("", "", "", "sh", "-c", command)).Spec
}

func withCommand(command string) func(*batchv1.Job) {
	return func(j *batchv1.Job) { j.Spec.Template.Spec.Containers[0].Command = []string{"sh", "-c", command} }
}

func paused(j *batchv1.Job) { j.Spec.Suspend = ptr.To(true) }

// cron returns a CronJob that is never due.
func (s testNamespace) cron(name, lock string, change ...func(*batchv1.CronJob)) *batchv1.CronJob {
	s.t.Helper()
	c := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name, Annotations: map[string]string{v1alpha1.LockAnnotation: lock}},
		Spec:       batchv1.CronJobSpec{Schedule: "0 0 31 2 *", JobTemplate: batchv1.JobTemplateSpec{Spec: jobSpec("true")}},
	}
	for _, f := range change {
		f(c)
	}
	s.Create(c)
	return c
}

func (s testNamespace) heldBy(lock string, j *batchv1.Job) *v1alpha1.DistLock {
	s.t.Helper()
	return s.AwaitLock(lock, "held by "+j.Name, func(l *v1alpha1.DistLock) bool {
		return granted(l, j)
	})
}

// granted reports whether a Job was granted the lock. A hold that was created revoked does not count, because it only
// blocks others while the Job runs without its lock.
func granted(l *v1alpha1.DistLock, j *batchv1.Job) bool {
	return len(l.Status.Holders) == 1 && l.Status.Holders[0].Ref.UID == j.UID && l.Status.Holders[0].RevokeTime == nil
}

func exists(*batchv1.Job) bool { return true }

func gated(j *batchv1.Job) bool { return j.Labels[v1alpha1.GatedLabel] == "true" }

func adopted(j *batchv1.Job) bool {
	return gated(j) && ptr.Deref(j.Spec.PodReplacementPolicy, "") == batchv1.Failed
}

// end waits until a Job is running, and then deletes it and its pods. A Job that is deleted earlier keeps its lock for
// a minute.
func (s testNamespace) end(j *batchv1.Job) {
	s.t.Helper()
	s.AwaitJob(j.Name, "running", fixture.Running)
	fixture.Must(s.t, s.Client().Delete(s.t.Context(), j, client.PropagationPolicy(metav1.DeletePropagationForeground)))
}

// unresponsiveWebhook returns a webhook that never responds, so that writes to Jobs and CronJobs with the given labels
// are rejected.
func (s testNamespace) unresponsiveWebhook(labels map[string]string) client.Object {
	s.t.Helper()
	w := &admissionregistrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "down-" + s.ns},
		Webhooks: []admissionregistrationv1.ValidatingWebhook{{
			Name:                    "down.example.com",
			ClientConfig:            admissionregistrationv1.WebhookClientConfig{URL: ptr.To("https://127.0.0.1:1/")},
			FailurePolicy:           ptr.To(admissionregistrationv1.Fail),
			SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
			AdmissionReviewVersions: []string{"v1"},
			NamespaceSelector:       &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: s.ns}},
			ObjectSelector:          &metav1.LabelSelector{MatchLabels: labels},
			Rules: []admissionregistrationv1.RuleWithOperations{{
				Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
				Rule:       admissionregistrationv1.Rule{APIGroups: []string{"batch"}, APIVersions: []string{"v1"}, Resources: []string{"jobs", "cronjobs"}},
			}},
		}},
	}
	s.Create(w)
	s.t.Cleanup(func() {
		if err := s.Client().Delete(context.WithoutCancel(s.t.Context()), w); client.IgnoreNotFound(err) != nil {
			s.t.Error(err)
		}
	})
	probe := s.cron("probe", "", func(c *batchv1.CronJob) { c.Annotations, c.Labels = nil, labels })
	err := fixture.Poll(s.t.Context(), func(ctx context.Context) (bool, error) {
		err := s.Client().Patch(ctx, probe.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"probe":"`+time.Now().Format(time.RFC3339Nano)+`"}}}`)))
		return err != nil && strings.Contains(err.Error(), "down.example.com"), nil
	})
	if err != nil {
		s.t.Fatalf("the webhook is not called: %v", err)
	}
	return w
}

// untilEvent waits for an event about an object.
func (s testNamespace) untilEvent(namespace, kind, name, reason, note string) {
	s.t.Helper()
	fixture.AwaitEvent(s.t, s.Client(), namespace, reason, note, client.MatchingFields{"regarding.kind": kind, "regarding.name": name})
}

// deletePolicies deletes the policies until the test ends, and returns once the gate is off.
func (s testNamespace) deletePolicies() {
	s.t.Helper()
	env.RequireMutatingPolicies(s.t, s.Cluster)
	s.t.Cleanup(func() {
		if err := s.restore(context.WithoutCancel(s.t.Context())); err != nil {
			s.t.Error(err)
		}
	})
	s.kubectl("delete", "-k", policyDir(s.t), "--ignore-not-found")
	fixture.Must(s.t, s.AwaitPolicies(s.t.Context()))
}

// restorePolicies creates the policies again, and returns when Jobs are gated.
func (s testNamespace) restorePolicies() {
	s.t.Helper()
	fixture.Must(s.t, s.restore(s.t.Context()))
}

func (s testNamespace) restore(ctx context.Context) error {
	if _, err := s.Kubectl(ctx, "apply", "--server-side", "--force-conflicts", "-k", policyDir(s.t)); err != nil {
		return err
	}
	return s.AwaitPolicies(ctx)
}

func policyDir(t *testing.T) string {
	t.Helper()
	return filepath.Join(env.Root(t), "config", "policy")
}

func (s testNamespace) kubectl(args ...string) string {
	s.t.Helper()
	out, err := s.Kubectl(s.t.Context(), args...)
	fixture.Must(s.t, err)
	return string(out)
}

// manager is the controller's binary, running with its service account.
type manager struct {
	*faults.Replica
	t *testing.T
}

func (s testNamespace) startManager() manager {
	s.t.Helper()
	return manager{faults.StartReplica(s.t, s.Cluster, faults.ReplicaOptions{Once: true}), s.t}
}

// untilReadyz waits for the result of one readiness check, or of all for "".
func (m manager) untilReadyz(check string, code int, body string) {
	m.t.Helper()
	last := ""
	err := fixture.Poll(m.t.Context(), func(ctx context.Context) (bool, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Probes+"/readyz/"+check, http.NoBody)
		if err != nil {
			return false, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			last = err.Error()
			return false, nil
		}
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body)
		last = fmt.Sprint(resp.StatusCode, " ", string(text))
		return resp.StatusCode == code && strings.Contains(string(text), body), err
	})
	if err != nil {
		m.t.Fatalf("/readyz/%s: %v; want %d and %q, last %s", check, err, code, body, last)
	}
}

func (m manager) untilReady() {
	m.t.Helper()
	m.untilReadyz("", http.StatusOK, "ok")
}

// untilLogged waits for a line in the log that contains all these texts.
func (m manager) untilLogged(parts ...string) {
	m.t.Helper()
	err := fixture.Poll(m.t.Context(), func(context.Context) (bool, error) {
		for line := range strings.SplitSeq(m.Log(), "\n") {
			if !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) }) {
				return true, nil
			}
		}
		return false, nil
	})
	if err != nil {
		m.t.Errorf("never logged: %q", parts)
	}
}
