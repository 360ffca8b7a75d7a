package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// duplicates creates daily CronJobs that do the same work under the lock "jobs", and makes their runs due.
type duplicates struct {
	*releasedCluster
	t   *testing.T
	due time.Time // the last scheduled time, which precedes the CronJobs
}

func (d duplicates) log() string { return filepath.Join(d.dir, "log") }

func (d duplicates) create(name string, own annotations) *batchv1.CronJob {
	own[v1alpha1.LockAnnotation] = "jobs"
	own[v1alpha1.OnceAnnotation] = "invoices"
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: own}}
	cron.Spec.Schedule = d.due.Format("4 15 * * *")
	cron.Spec.TimeZone = new("Etc/UTC")
	cron.Spec.JobTemplate.Spec = fixture.Job("", name, "jobs", "sh", "-c", "printf x >>"+d.log()).Spec
	d.Create(cron)
	return cron
}

func (d duplicates) jobName(cron *batchv1.CronJob) string {
	return fmt.Sprintf("%s-%d", cron.Name, d.due.Unix()/60)
}

// makeDue lets Kubernetes create the run for the last scheduled time.
func (d duplicates) makeDue(cron *batchv1.CronJob) {
	d.t.Helper()
	missed := fmt.Appendf(nil, `{"status": {"lastScheduleTime": %q}}`, d.due.Add(-time.Hour).Format(time.RFC3339))
	fixture.Must(d.t, d.admin.Status().Patch(d.t.Context(), cron, client.RawPatch(types.MergePatchType, missed)))
}

// expectOneRun checks that the run of first succeeds, and that the run of second is then deleted.
func (d duplicates) expectOneRun(first, second *batchv1.CronJob) {
	d.t.Helper()
	fixture.Must(d.t, os.WriteFile(d.log(), nil, 0o600))
	d.makeDue(first)
	d.AwaitLock("jobs", "free, with a record", func(l *v1alpha1.DistLock) bool { return len(l.Status.Done) == 1 && len(l.Status.Holders) == 0 })
	d.makeDue(second)
	fixture.AwaitEvent(d.t, d.admin, d.namespace, "", "Job "+d.jobName(second)+" was skipped")
	if got, err := os.ReadFile(d.log()); string(got) != "x" {
		d.t.Fatalf("the log has %q, want one run (%v)", got, err)
	}
}

func (d duplicates) kubectl(args ...string) {
	d.t.Helper()
	_, err := d.Kubectl(d.t.Context(), append(args, "-n", d.namespace)...)
	fixture.Must(d.t, err)
}

// Duplicate CronJobs with if-done do their work once after an upgrade. Their runs still start after a rollback that has left
// the annotation in place, and it can then be removed.
func TestRollback_DuplicateCronJobs(t *testing.T) {
	s := newReleasedCluster(t)
	d := duplicates{releasedCluster: s, t: t, due: time.Now().UTC().Add(-3 * time.Hour).Truncate(time.Minute)}
	stop := s.startController(t, "released", s.manager)
	s.Create(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "jobs"}, Spec: v1alpha1.DistLockSpec{Remember: 10}})
	blue := d.create("blue", annotations{})
	stop()

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stop = s.startController(t, "new", env.BuildController(t))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	d.kubectl("annotate", "cronjob", "blue", v1alpha1.IfDoneAnnotation+"=Skip")
	green := d.create("green", annotations{v1alpha1.IfDoneAnnotation: "Skip"})
	d.expectOneRun(blue, green)

	stop()
	fixture.Must(t, s.Install(t.Context(), s.tree))
	defer s.startController(t, "old", s.manager)()
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	// The CronJobs repeat the same scheduled time in the other order.
	d.kubectl("delete", "job", d.jobName(blue))
	d.kubectl("patch", "distlock", "jobs", "--subresource=status", "--type=merge", "-p", `{"status": {"done": null}}`)
	d.expectOneRun(green, blue)
	d.kubectl("annotate", "cronjob", "blue", "green", v1alpha1.IfDoneAnnotation+"-")
}
