package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// untilEvent waits for an event about the named object whose message contains a text.
func untilEvent(t *testing.T, ns, object, reason, text string) (e *corev1.Event) {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(t.Context(), waitTimeout, fmt.Errorf("no %s event about %s contains %q", reason, object, text))
	defer cancel()
	fixture.Must(t, (&cli.Cluster{WithWatch: admin}).FollowInBackground(ctx, &corev1.EventList{}, func(found runtime.Object) bool {
		e, _ = found.(*corev1.Event)
		return e != nil && strings.Contains(e.Message, text)
	}, client.InNamespace(ns), client.MatchingFields{"involvedObject.name": object, "reason": reason}))
	return e
}

func cronJobOn(t *testing.T, ns, name, lock string) *batchv1.CronJob {
	t.Helper()
	cron := &batchv1.CronJob{ObjectMeta: metaName(ns, name), Spec: batchv1.CronJobSpec{Schedule: "0 3 * * *", Suspend: new(true)}}
	cron.Annotations, cron.Spec.JobTemplate.Spec = map[string]string{v1alpha1.LockAnnotation: lock}, fixture.Job(ns, name, "ledger").Spec
	fixture.Must(t, admin.Create(t.Context(), cron))
	return cron
}

// A misspelled lock name gets suggestions only from its own namespace.
func TestDiagnosis_SuggestionOnlyFromOwnNamespace(t *testing.T) {
	t.Parallel()
	ns, other := newLedgerNamespace(t), testEnv.Namespace(t)
	claimOn(t, ns, "holder", "ledger")
	untilHeld(t, ns) // the controller has seen the lock
	cron := cronJobOn(t, ns, "nightly", "ledgr")
	jobOn(t, ns, "nightly-1", "ledgr", "true", 0, func(j *batchv1.Job) {
		j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	})
	const suggestion = "Did you mean ledger?"
	untilEvent(t, ns, "nightly-1", "LockNotFound", suggestion)
	untilEvent(t, ns, "nightly", "LockNotFound", suggestion)
	distlock(t, ns, "list").expectExit(t, 0, "CronJob/nightly, Job/nightly-1. "+suggestion)
	distlock(t, ns, "describe", "ledgr").expectExit(t, cli.ExitNoLock, suggestion)
	distlock(t, ns, "doctor", "-o", "json").expectExit(t, cli.ExitFailed, `"reason": "LockNotFound"`, suggestion)
	jobOn(t, other, "guest", ns+"/ledgr", "true", 0)
	if e := untilEvent(t, other, "guest", "LockNotFound", ""); strings.Contains(e.Message, "ledger") {
		t.Errorf("another namespace got %q", e.Message)
	}
}

// withoutKubelet leaves the status of a Job's pods to the test.
func withoutKubelet(j *batchv1.Job) { j.Spec.Template.Spec.SchedulerName = "none" }

// failImagePull waits for the only pod of a namespace, and reports that its image cannot be pulled.
func failImagePull(t *testing.T, ns string) {
	t.Helper()
	var pods corev1.PodList
	fixture.Until(t, "the Job has a pod", func() bool {
		fixture.Must(t, admin.List(t.Context(), &pods, client.InNamespace(ns)))
		return len(pods.Items) == 1
	})
	pod := &pods.Items[0]
	patch := client.MergeFrom(pod.DeepCopy())
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name, State: waiting}}
	fixture.Must(t, admin.Status().Patch(t.Context(), pod, patch))
}

// A holder whose pod cannot run is reported even if there are no waiters.
func TestDiagnosis_StuckPodWithoutWaiters(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	jobOn(t, ns, "stuck", "ledger", "true", 0, withoutKubelet)
	failImagePull(t, ns)
	if e := untilEvent(t, ns, "stuck", "LockGranted", ""); e.Annotations[v1alpha1.TokenAnnotation] != protocol.TokenText(untilHeld(t, ns).Status.Holders[0]) {
		t.Errorf("the event has the annotations %v", e.Annotations)
	}
	untilEvent(t, ns, "stuck", "LockHeldUp", "ErrImagePull")
	untilEvent(t, ns, "ledger", "LockHeldUp", "ErrImagePull")
	distlock(t, ns, "describe", "ledger", "--show-events=false").expectExit(t, 0, "Warning", "ErrImagePull")
	distlock(t, ns, "doctor").expectExit(t, cli.ExitFailed, "HolderStuck", "ErrImagePull")
}

// An unavailable hub is reported even if there are no waiters.
func TestDiagnosis_HubUnavailableWithoutWaiters(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "far", func(l *v1alpha1.DistLock) { l.Spec.Hub = &v1alpha1.Hub{Name: "main"} })
	untilEvent(t, ns, "far", "HubUnavailable", "main")
	distlock(t, ns, "doctor").expectExit(t, cli.ExitFailed, "HubUnavailable")
}

// Holders and CronJobs from other namespaces are distinguishable from local ones.
func TestDiagnosis_CrossNamespaceNames(t *testing.T) {
	t.Parallel()
	ns, other := testEnv.Namespace(t), testEnv.Namespace(t)
	lockIn(t, ns, "ledger", withCapacity(2), func(l *v1alpha1.DistLock) { l.Spec.AllowedNamespaces = []string{other} })
	for from, lock := range map[string]string{ns: "ledger", other: ns + "/ledger"} {
		cronJobOn(t, from, "nightly", lock)
		jobOn(t, from, "backup", lock, "sleep 3600", 0)
		untilRuns(t, from, "backup")
	}
	distlock(t, ns, "describe", "ledger").expectExit(t, 0, "CronJob/nightly", "CronJob/"+other+"/nightly", "0 3 * * * (suspended)", "Job/"+other+"/backup")
	distlock(t, ns, "revoke", "ledger", "Job/backup").expectExit(t, cli.ExitUsage, "Job/"+ns+"/backup", "Job/"+other+"/backup")
	distlock(t, ns, "revoke", "ledger", "Job/"+other+"/backup", "--fail").expectSuccess(t)
	if h := untilHeld(t, ns).Status.Holders[0]; h.RevokeTime != nil || protocol.NamespaceOf(h.Ref, ns) != ns {
		t.Errorf("the remaining hold is %+v", h)
	}
}

// With a timed and an open pause, no command promises that the lock is paused only until a time. Afterwards, a Job's wait
// names the reason of the pause.
func TestDiagnosis_TimedAndOpenPause(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "pause", "ledger", "--id", "backup", "--for", "30m", "--reason", "backup").expectSuccess(t)
	distlock(t, ns, "pause", "ledger", "--id", "restore", "--reason", "restore").expectSuccess(t)
	jobOn(t, ns, "deploy", "ledger", "true", 0)
	for _, command := range [][]string{{"describe", "ledger"}, {"describe", "job/deploy"}, {"doctor"}, {"acquire", "ledger", "--no-wait"}} {
		r := distlock(t, ns, command...)
		said, _, _ := strings.Cut(unwrap(r.out+r.err), "Events:") // the lock had only the timed pause at first
		if !strings.Contains(said, `paused: "restore" (and 1 other pause)`) || strings.Contains(said, "paused until") {
			t.Errorf("%s prints:\n%s", command, said)
		}
	}
	distlock(t, ns, "list").expectExit(t, 0, ", restore (paused, and 1 other pause)")

	fixture.Until(t, "the wait is long enough to be explained", func() bool {
		return !strings.Contains(unwrap(distlock(t, ns, "timeline", "job/deploy").out), "<1s")
	})
	distlock(t, ns, "resume", "ledger", "--id", "restore").expectSuccess(t)
	distlock(t, ns, "resume", "ledger", "--id", "backup").expectSuccess(t)
	untilJob(t, ns, "deploy", "complete", jobHasEnded)
	untilPageHas(t, ns, `("backup")`, "timeline", "job/deploy")
}
