package jobs

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// health returns the results of hack/tools/gitops: Argo CD with and without the shipped health
// check, followed by the same for Flux.
func health(t *testing.T, kind string, o client.Object) string {
	t.Helper()
	o.GetObjectKind().SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind(kind))
	manifest, err := json.Marshal(o)
	fixture.Must(t, err)
	cmd := exec.CommandContext(t.Context(), env.Tool(t, "gitops"), filepath.Join(env.Root(t), "config"))
	cmd.Stdin = bytes.NewReader(manifest)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

//nolint:dupword // each expectation has one word per health check
func TestGitOps_ArgoCDAndFluxHealth_Slow(t *testing.T) {
	const succeeded = "Healthy Healthy Current Current"
	ns, end := withLedger(t), filepath.Join(t.TempDir(), "end")
	expect := func(state string, j *batchv1.Job, want string) {
		t.Helper()
		if got := health(t, "Job", j); got != want {
			t.Errorf("%s: got %s, want %s", state, got, want)
		}
	}
	release := hold(t, ns, "ledger")
	annotatedJob(t, ns, "hook", v1alpha1.OnceAnnotation, "schema-42", "sh", "-c", "until [ -e "+end+" ]; do sleep 0.1; done")
	annotatedJob(t, ns, "late", v1alpha1.WaitTimeoutAnnotation, "1s", "true")
	queued := untilJob(t, ns, "hook", waiting)
	expect("waiting", queued, "Progressing Suspended InProgress Current")
	expect("timed out", untilJob(t, ns, "late", settled), "Degraded Degraded Failed Failed")
	versions, err := admin.Watch(t.Context(), &batchv1.JobList{}, client.InNamespace(ns), client.MatchingFields{"metadata.name": "hook"})
	fixture.Must(t, err)
	defer versions.Stop()
	release()
	running := untilJob(t, ns, "hook", runs)
	expect("running", running, "Progressing Progressing InProgress InProgress")
	fixture.Must(t, os.WriteFile(end, nil, 0o600))
	expect("complete", untilJob(t, ns, "hook", settled), succeeded)
	for e := range versions.ResultChan() {
		j := e.Object.(*batchv1.Job)
		if settled(j) {
			break
		}
		if got := strings.Fields(health(t, "Job", j))[:3]; slices.Contains(got, "Healthy") || slices.Contains(got, "Current") {
			t.Errorf("an unfinished version is %s: %+v", got, j.Status)
		}
	}
	annotatedJob(t, ns, "again", v1alpha1.OnceAnnotation, "schema-42", "false")
	expect("already done", untilJob(t, ns, "again", settled), succeeded)

	running.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobSuspended, Status: corev1.ConditionFalse}}
	expect("resumed during a webhook outage", running, "Progressing Healthy InProgress InProgress")
	running.Annotations, queued.Annotations = nil, nil
	expect("resumed without a lock", running, "Healthy Healthy InProgress InProgress")
	expect("suspended without a lock", queued, "Suspended Suspended Current Current")
}

// A skipped run does not degrade a CronJob in Argo CD.
func TestGitOps_SkippedRunInArgoCD_Slow(t *testing.T) {
	earlier, now := metav1.NewTime(time.Now().Add(-time.Hour)), metav1.Now()
	missed := batchv1.CronJobStatus{LastScheduleTime: &now, LastSuccessfulTime: &earlier}
	for _, c := range []struct {
		request map[string]string
		status  batchv1.CronJobStatus
		want    string
	}{
		{map[string]string{v1alpha1.IfHeldAnnotation: "skip"}, missed, "Healthy"},
		{map[string]string{v1alpha1.OnceAnnotation: "report"}, missed, "Healthy"},
		{map[string]string{v1alpha1.IfHeldAnnotation: "Wait"}, missed, "Degraded"},
		{nil, missed, "Degraded"},
		{nil, batchv1.CronJobStatus{}, "Healthy"},
		{nil, batchv1.CronJobStatus{LastScheduleTime: &earlier, LastSuccessfulTime: &now}, "Healthy"},
		{nil, batchv1.CronJobStatus{LastScheduleTime: &now, LastSuccessfulTime: &earlier, Active: []corev1.ObjectReference{{Name: "run"}}}, "Healthy"},
	} {
		inMetadata, inTemplate := &batchv1.CronJob{Status: c.status}, &batchv1.CronJob{Status: c.status}
		inMetadata.Name, inTemplate.Name = "in-metadata", "in-template"
		inMetadata.Annotations, inTemplate.Spec.JobTemplate.Annotations = c.request, c.request
		for _, cron := range []*batchv1.CronJob{inMetadata, inTemplate} {
			if got := health(t, "CronJob", cron); got != c.want {
				t.Errorf("%s with %v, %+v: got %s, want %s", cron.Name, c.request, c.status, got, c.want)
			}
		}
	}
}
