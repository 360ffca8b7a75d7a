// Package adoption deletes DistLock's policies and CRDs while a controller runs, and installs
// them again.
package adoption

import (
	"context"
	"fmt"
	"io"
	"net"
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
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// waitTimeout limits every wait.
const waitTimeout = 2 * time.Minute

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
	return testNamespace{e, fixture.In(t, e.Client(), ns, waitTimeout), t, ns}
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
	j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name}, Spec: jobSpec("trap '' TERM; sleep 1000")}
	if lock != "" {
		j.Annotations = map[string]string{v1alpha1.LockAnnotation: lock}
	}
	for _, f := range change {
		f(j)
	}
	s.Create(j)
	return j
}

func jobSpec(command string) batchv1.JobSpec {
	return batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
		RestartPolicy:                 corev1.RestartPolicyNever,
		TerminationGracePeriodSeconds: ptr.To(int64(2)),
		Containers:                    []corev1.Container{{Name: "main", Image: "example.com/work", Command: []string{"sh", "-c", command}}},
	}}}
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

// until polls an object until it matches.
func until[T client.Object](s testNamespace, o T, what string, wanted func(T) bool) T {
	s.t.Helper()
	return fixture.Await(s.t, s.Client(), waitTimeout, o, what, wanted)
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

func running(j *batchv1.Job) bool { return !suspended(j) && ptr.Deref(j.Status.Ready, 0) > 0 }

func suspended(j *batchv1.Job) bool { return ptr.Deref(j.Spec.Suspend, false) }

func gated(j *batchv1.Job) bool { return j.Labels[v1alpha1.GatedLabel] == "true" }

func adopted(j *batchv1.Job) bool {
	return gated(j) && ptr.Deref(j.Spec.PodReplacementPolicy, "") == batchv1.Failed
}

func complete(j *batchv1.Job) bool {
	return slices.ContainsFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Type == batchv1.JobComplete && c.Status == corev1.ConditionTrue
	})
}

// end waits until a Job is running, and then deletes it and its pods. A Job that is deleted earlier keeps its lock for
// a minute.
func (s testNamespace) end(j *batchv1.Job) {
	s.t.Helper()
	s.AwaitJob(j.Name, "running", running)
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
	err := wait.PollUntilContextTimeout(s.t.Context(), 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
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
	var last eventsv1.EventList
	err := wait.PollUntilContextTimeout(s.t.Context(), 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		err := s.Client().List(ctx, &last, client.InNamespace(namespace))
		return slices.ContainsFunc(last.Items, func(e eventsv1.Event) bool {
			return e.Regarding.Kind == kind && e.Regarding.Name == name && e.Reason == reason && strings.Contains(e.Note, note)
		}), err
	})
	if err != nil {
		s.t.Errorf("no event %s with %q on %s %s: %v", reason, note, kind, name, err)
	}
}

// deletePolicies deletes the policies until the test ends, and returns once the gate is off.
func (s testNamespace) deletePolicies() {
	s.t.Helper()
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
	return filepath.Join(root(t), "config", "policy")
}

func (s testNamespace) kubectl(args ...string) string {
	s.t.Helper()
	out, err := s.Kubectl(s.t.Context(), args...)
	fixture.Must(s.t, err)
	return string(out)
}

// manager is the controller's binary, running with its service account.
type manager struct {
	t      *testing.T
	logged func() string
	probe  string
}

func (s testNamespace) startManager() manager {
	t := s.t
	t.Helper()
	kubeconfig, err := s.ServiceAccountKubeconfig(t.Context(), v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	m := manager{t: t, probe: freeAddress(t)}
	_, m.logged = fixture.StartController(t, env.BuildController(t), kubeconfig, "--health-probe-bind-address="+m.probe)
	return m
}

func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	defer func() { _ = l.Close() }()
	return l.Addr().String()
}

// untilReadyz waits for the result of one readiness check, or of all for "".
func (m manager) untilReadyz(check string, code int, body string) {
	m.t.Helper()
	last := ""
	err := wait.PollUntilContextTimeout(m.t.Context(), 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.probe+"/readyz/"+check, http.NoBody)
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
	err := wait.PollUntilContextTimeout(m.t.Context(), 50*time.Millisecond, waitTimeout, true, func(context.Context) (bool, error) {
		for line := range strings.SplitSeq(m.logged(), "\n") {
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

func root(t *testing.T) string {
	t.Helper()
	dir, err := assets.Root()
	fixture.Must(t, err)
	return dir
}
