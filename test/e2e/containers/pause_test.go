package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	pausePage = "docs/locks/pause.md"
	// shopWorkTime is how long the command shop works.
	shopWorkTime = 2 * time.Second
)

// The page works as a whole, under restricted Pod Security, a quota and the pipeline's Role. After a failed migration,
// CronJobs wait through a maintenance window, and run only when the corrected migration has succeeded.
func TestPause_MaintenanceScenario(t *testing.T) {
	r := newReader(t, "scripts/commands.md") // it has the command that looks up the image
	r.page = r.readPage("locks/pause.md")
	r.prepareMaintenance()
	r.followPage()
	r.must(`kubectl() { command kubectl "$@" --as=system:serviceaccount:` + r.ns + ":pipeline; }\n" +
		strings.Replace(env.Commands(t, pausePage, "pause"), "./restore.sh", "true", 1) +
		env.Commands(t, pausePage, "freeze") + env.Commands(t, pausePage, "thaw"))

	r.must("sed 's|" + imageShop + "|" + imageBrokenShop + "|' migrate.yaml | kubectl apply -f -")
	r.awaitPause("migration")
	cronJobs := []string{"backup", "billing"}
	for _, name := range cronJobs {
		r.everyMinute(name, "staging")
	}
	r.must("kubectl wait --for=condition=Failed job/migrate --timeout=5m")

	r.must(`sed 's/--for=4h30m/--for=1m/; s/timeZone: .*/suspend: true/' window.yaml | kubectl apply -f -
		kubectl create job window --from=cronjob/window`)
	window := r.awaitPause("window")
	r.must("kubectl wait --for=condition=Complete job/window --timeout=5m")
	var runs []*batchv1.Job
	for _, name := range cronJobs {
		runs = append(runs, fixture.AwaitAny(t, c, r.ns, "a run of "+name, func(j *batchv1.Job) bool { return strings.HasPrefix(j.Name, name) }))
	}
	fixture.AwaitGone(t, c, window)
	if answer := r.must("kubectl distlock describe job/" + runs[0].Name); !strings.Contains(answer, "has failed") {
		t.Errorf("after the window, describe does not mention the failure:\n%s", answer)
	}

	r.must(env.Commands(t, pausePage, "retry"))
	migration := r.podOfJob("migrate").Status.ContainerStatuses[0].State.Terminated
	for _, run := range runs {
		fixture.Await(t, c, run, "complete", fixture.Complete)
		// The container resumes the lock before it exits, so compare with the end of its work.
		if created := r.podOfJob(run.Name).CreationTimestamp; created.Sub(migration.StartedAt.Time) < shopWorkTime {
			t.Errorf("%s got its pod at %s, and the corrected migration began at %s", run.Name, created, migration.StartedAt)
		}
	}
}

// prepareMaintenance creates what the page needs and a quota, and copies the page's manifests.
func (r *reader) prepareMaintenance() {
	r.Helper()
	r.lock("staging")
	image := r.must("echo $image")
	for _, file := range []string{"examples/maintenance/migrate.yaml", "examples/maintenance/window.yaml", "pipelines/role.yaml"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		fixture.Must(r, err)
		manifest := strings.ReplaceAll(string(text), "DISTLOCK_IMAGE", image)
		fixture.Must(r, os.WriteFile(filepath.Join(r.files, filepath.Base(file)), []byte(manifest), 0o600))
	}
	r.must(strings.Replace(env.Commands(r.T, "docs/scripts/pipelines.md", "role"), "pipelines/", "", 1))
	r.must("kubectl create quota compute --hard=requests.cpu=500m,requests.memory=512Mi")
	r.awaitOutput(`kubectl get quota compute -o jsonpath='{.status.hard.requests\.cpu}'`, "500m")
}

func (r *reader) awaitPause(id string) *v1alpha1.LockClaim {
	r.Helper()
	pause := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: protocol.PauseName("staging", id)}}
	return fixture.Await(r, c, pause, "created", func(*v1alpha1.LockClaim) bool { return true })
}

// everyMinute creates a CronJob that runs the application under a lock.
func (r *reader) everyMinute(name, lock string) {
	r.Helper()
	r.must(fmt.Sprintf(`kubectl apply -f - <<'EOF'
apiVersion: batch/v1
kind: CronJob
metadata:
  name: %[1]s
  annotations:
    distlock.dev/lock: %[2]s
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
          - name: main
            image: %[3]s
            args: [%[1]s]
            resources:
              requests: {cpu: 10m, memory: 16Mi}
            securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
EOF`, name, lock, imageShop))
}

// podOfJob returns the only pod of a Job.
func (r *reader) podOfJob(name string) *corev1.Pod {
	r.Helper()
	pods := &corev1.PodList{}
	fixture.Must(r, c.List(r.Context(), pods, client.InNamespace(r.ns), client.MatchingLabels{batchv1.JobNameLabel: name}))
	if len(pods.Items) != 1 {
		r.Fatalf("Job %s has %d pods, want 1", name, len(pods.Items))
	}
	return &pods.Items[0]
}
