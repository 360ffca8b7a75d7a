package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The scheduled time of the runs in these tests is midnight in Kolkata, on the first day of 2026.
const (
	newYear        = "2026-01-01T00:00:00+05:30"
	newYearInUTC   = "2025-12-31T18:30:00Z"
	newYearMinutes = "29453430"
	newYearWork    = "billing@1767205800"
)

// billing creates a CronJob that requests the lock ledger, and is due at each new year in Kolkata. Its Jobs have no retries.
func billing(t *testing.T, ns, name, script string, annotations map[string]string, change ...func(*batchv1.CronJobSpec)) *batchv1.CronJob {
	t.Helper()
	cron := &batchv1.CronJob{ObjectMeta: metaName(ns, name), Spec: batchv1.CronJobSpec{
		Schedule: "0 0 1 1 *", TimeZone: new("Asia/Kolkata"), FailedJobsHistoryLimit: new(int32(10)), SuccessfulJobsHistoryLimit: new(int32(10)),
	}}
	cron.Annotations = map[string]string{v1alpha1.LockAnnotation: "ledger"}
	for key, value := range annotations {
		cron.Annotations["distlock.dev/"+key] = value
	}
	cron.Spec.JobTemplate.Spec = fixture.Job(ns, name, "", "sh", "-c", script).Spec
	cron.Spec.JobTemplate.Spec.BackoffLimit = new(int32(0))
	for _, f := range change {
		f(&cron.Spec)
	}
	fixture.Must(t, admin.Create(t.Context(), cron))
	return cron
}

// runAtNewYear creates a scheduled run as the CronJob controller does.
func runAtNewYear(t *testing.T, cron *batchv1.CronJob) *batchv1.Job {
	t.Helper()
	run := &batchv1.Job{ObjectMeta: metaName(cron.Namespace, cron.Name+"-"+newYearMinutes), Spec: *cron.Spec.JobTemplate.Spec.DeepCopy()}
	run.Annotations = map[string]string{batchv1.CronJobScheduledTimestampAnnotation: newYear}
	run.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	fixture.Must(t, admin.Create(t.Context(), run))
	return run
}

// rerun returns the name of the Job that the subcommand creates, and its messages.
func rerun(t *testing.T, ns string, args ...string) (name, said string) {
	t.Helper()
	r := distlock(t, ns, append([]string{"rerun", "-o", "name"}, args...)...).expectSuccess(t)
	return strings.TrimPrefix(strings.TrimSpace(r.out), "job.batch/"), r.err
}

func expectOutcome(t *testing.T, ns, name string, want v1alpha1.Outcome) *batchv1.Job {
	t.Helper()
	job := untilJob(t, ns, name, "finished", jobHasEnded)
	if got := workload.OutcomeOf(job); got != want {
		t.Fatalf("%s has the outcome %s, want %s", name, got, want)
	}
	return job
}

// Two people rerun a failed run, and the work is done once, for the run's time. A later rerun says how to repeat the work.
func TestRerun_WorkIsDoneOnce(t *testing.T) {
	t.Parallel()
	ns, dir := ledgerWithRemember(t), t.TempDir()
	expectRuns := func(count int) {
		t.Helper()
		got, err := os.ReadFile(filepath.Join(dir, "runs"))
		fixture.Must(t, err)
		if want := strings.Repeat(newYearInUTC+"\n", count); string(got) != want {
			t.Fatalf("the runs were for %q, want %q", got, want)
		}
	}
	failsOnce := "cd " + dir + "; echo $DISTLOCK_SCHEDULED_TIME >>runs; ! mkdir failed"
	failed := runAtNewYear(t, billing(t, ns, "billing", failsOnce, map[string]string{"once": "billing"}))
	expectOutcome(t, ns, failed.Name, v1alpha1.OutcomeFailed)

	blocker := claimOn(t, ns, "blocker", "ledger")
	untilClaim(t, ns, blocker.Name, v1alpha1.ReasonGranted)
	mine, said := rerun(t, ns, "job/"+failed.Name)
	if said != "" || !strings.HasSuffix(mine, "-"+newYearMinutes) {
		t.Errorf("rerun created %s, and said %q", mine, said)
	}
	onCall, _ := rerun(t, ns, "cronjob/billing", "--scheduled", newYearInUTC)
	fixture.Must(t, admin.Delete(t.Context(), blocker))
	untilJob(t, ns, mine, "complete", fixture.Complete)
	untilJob(t, ns, onCall, "complete", fixture.Complete)
	expectRuns(2)

	late, said := rerun(t, ns, "job/"+failed.Name)
	expectOutcome(t, ns, late, v1alpha1.OutcomeAlreadyDone)
	expectRuns(2)
	paste(t, said, "distlock forget")
	if r := distlock(t, ns, "rerun", "job/"+late); r.code != 1 || !strings.Contains(r.err, "has succeeded") {
		t.Errorf("without its record, the rerun of a Job that has succeeded exited with %d: %s", r.code, r.err)
	}
	again, _ := rerun(t, ns, "job/"+late, "--force")
	expectOutcome(t, ns, again, v1alpha1.OutcomeSucceeded)
	expectRuns(3)
}

// Like any manual run, a rerun that finds its lock held fails instead of being deleted.
func TestRerun_SkippedRerunFails(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	billing(t, ns, "billing", "true", map[string]string{"if-held": "Skip"})
	untilClaim(t, ns, claimOn(t, ns, "blocker", "ledger").Name, v1alpha1.ReasonGranted)
	name, said := rerun(t, ns, "cronjob/billing", "--scheduled", newYear)
	if !strings.Contains(said, "a second rerun repeats the work") {
		t.Errorf("rerun said %q", said)
	}
	expectOutcome(t, ns, name, v1alpha1.OutcomeSkipped)
}

// A rerun does not replace the newer run that is waiting in its CronJob's group, and both run.
func TestRerun_DoesNotSupersede(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	blocker := claimOn(t, ns, "blocker", "ledger")
	untilClaim(t, ns, blocker.Name, v1alpha1.ReasonGranted)
	newer := runAtNewYear(t, billing(t, ns, "billing", "true", map[string]string{"supersede": "billing", "supersede-running": "true"}))
	name, _ := rerun(t, ns, "cronjob/billing", "--scheduled", "2025-01-01T00:00:00+05:30")
	untilLock(t, ns, "ledger", "requested by both", waiting(2))
	fixture.Must(t, admin.Delete(t.Context(), blocker))
	expectOutcome(t, ns, newer.Name, v1alpha1.OutcomeSucceeded)
	expectOutcome(t, ns, name, v1alpha1.OutcomeSucceeded)
}

// The record may be that of a CronJob for other work, so the rerun fails unless its CronJob declares that the work is shared.
func TestRerun_OnceNameShared(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	billing(t, ns, "copy", "true", map[string]string{"once": "billing"})
	billing(t, ns, "twin", "true", map[string]string{"once": "billing", "if-done": "Skip"})
	expectOutcome(t, ns, runAtNewYear(t, billing(t, ns, "billing", "true", map[string]string{"once": "billing"})).Name, v1alpha1.OutcomeSucceeded)
	ofCopy, _ := rerun(t, ns, "cronjob/copy", "--scheduled", newYear)
	ofTwin, _ := rerun(t, ns, "cronjob/twin", "--scheduled", newYear)
	if ending := workload.FinalCondition(untilJob(t, ns, ofCopy, "finished", jobHasEnded)); ending.Reason != v1alpha1.ReasonOnceNameShared {
		t.Errorf("the copy's rerun has ended with %+v", ending)
	}
	expectOutcome(t, ns, ofTwin, v1alpha1.OutcomeAlreadyDone)
}

// The event of an outdated run advises a command that runs the new template for that run's time.
func TestRerun_AdvisedForOutdatedRun(t *testing.T) {
	t.Parallel()
	ns, log := newLedgerNamespace(t), filepath.Join(t.TempDir(), "log")
	deploy := claimOn(t, ns, "deploy", "ledger")
	untilClaim(t, ns, deploy.Name, v1alpha1.ReasonGranted)
	cron := billing(t, ns, "billing", "true", map[string]string{"if-outdated": "Fail"})
	outdated := runAtNewYear(t, cron)
	change := `[{"op": "replace", "path": "/spec/jobTemplate/spec/template/spec/containers/0/command/2", "value": "echo $DISTLOCK_SCHEDULED_TIME >` + log + `"}]`
	fixture.Must(t, admin.Patch(t.Context(), cron, client.RawPatch(types.JSONPatchType, []byte(change))))
	fixture.Must(t, admin.Delete(t.Context(), deploy))
	expectOutcome(t, ns, outdated.Name, v1alpha1.OutcomeOutdated)
	paste(t, fixture.AwaitEvent(t, admin, ns, "OutdatedRun", "kubectl").Note, "distlock rerun")
	fixture.AwaitAny(t, admin, ns, "complete", fixture.Complete)
	if got, err := os.ReadFile(log); err != nil || string(got) != newYearInUTC+"\n" {
		t.Errorf("the rerun wrote %q: %v", got, err)
	}
}

// Without a record, only full records that reach back far enough show that the work is still to be done.
func TestRerun_FullRecords(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	l := lockIn(t, ns, "ledger", fixture.Spec(v1alpha1.DistLockSpec{Remember: 1}))
	billing(t, ns, "billing", "true", map[string]string{"once": "billing"})
	fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"status": {"done": ["billing@1735669800"]}}`))))
	before := []string{"rerun", "cronjob/billing", "--dry-run=server", "--scheduled=2024-01-01T00:00:00+05:30"}
	distlock(t, ns, before...).expectExit(t, cli.ExitFailed, "are full", "--force")
	distlock(t, ns, append(before, "--force")...).expectSuccess(t)
	distlock(t, ns, "rerun", "cronjob/billing", "--dry-run=server", "--scheduled", newYear).expectSuccess(t)
}

// A dry run creates nothing, and anybody can create the manifest that it prints.
func TestRerun_PrintedManifest(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	billing(t, ns, "billing", "true", map[string]string{"once": "billing"})
	args := []string{"rerun", "cronjob/billing", "--scheduled", newYear}
	distlock(t, ns, append(args, "--dry-run=server")...).expectExit(t, 0, "created (server dry run)")
	manifest := distlock(t, ns, append(args, "--dry-run=client", "-o", "yaml")...).expectSuccess(t).out
	expectNoJobs(t, ns)
	job := &batchv1.Job{}
	fixture.Must(t, yaml.UnmarshalStrict([]byte(manifest), job))
	fixture.Must(t, admin.Create(t.Context(), job))
	untilLock(t, ns, "ledger", "recording the work", func(l *v1alpha1.DistLock) bool { return strings.Join(l.Status.Done, ",") == newYearWork })
}

func expectNoJobs(t *testing.T, ns string) {
	t.Helper()
	var jobs batchv1.JobList
	fixture.Must(t, admin.List(t.Context(), &jobs, client.InNamespace(ns)))
	if len(jobs.Items) > 0 {
		t.Errorf("Job %s was created", jobs.Items[0].Name)
	}
}

// A time must be a past one on the schedule, in a known time zone.
func TestRerun_RejectedTimes(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	billing(t, ns, "billing", "true", nil)
	billing(t, ns, "zoneless", "true", nil, func(s *batchv1.CronJobSpec) { s.TimeZone = nil })
	billing(t, ns, "interval", "true", nil, func(s *batchv1.CronJobSpec) { s.Schedule = "@every 8760h" })
	future := time.Now().AddDate(2, 0, 0).Format("2006") + "-01-01T00:00:00+05:30"
	for line, want := range map[string]string{
		"billing":                            "must be job/NAME or cronjob/NAME",
		"cronjob/billing":                    "--scheduled: is required",
		"cronjob/billing --scheduled=monday": "must be a time such as",
		"cronjob/billing --scheduled=2026-01-01T00:00:00Z":                     "is not on the schedule",
		"cronjob/billing --scheduled=2025-12-31T18:30:01Z":                     "is not on the schedule",
		"cronjob/billing --scheduled=" + future:                                "is in the future",
		"cronjob/billing --time-zone=Etc/UTC --scheduled=2026-01-01T00:00:00Z": "differs from the CronJob's",
		"cronjob/zoneless --scheduled=" + newYear:                              "--time-zone: is required",
		"cronjob/zoneless --time-zone=Etc/UTC --scheduled=" + newYear:          "is not on the schedule",
		"cronjob/zoneless --time-zone=Local --scheduled=" + newYear:            "must be a time zone",
		"cronjob/interval --scheduled=" + newYear:                              "name the Job instead",
		"job/billing-1 --scheduled=" + newYear:                                 "cannot be combined with a Job",
	} {
		distlock(t, ns, strings.Fields("rerun "+line)...).expectExit(t, cli.ExitUsage, want)
	}
	expectNoJobs(t, ns)
	rerun(t, ns, "cronjob/zoneless", "--time-zone=Asia/Kolkata", "--scheduled", newYear)
}

// A Job must have finished, and have a scheduled time. If it is gone, the error has the command for its time.
func TestRerun_RejectedJobs(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t) // without the lock, so that the runs wait
	run := runAtNewYear(t, billing(t, ns, "billing", "true", nil))
	jobOn(t, ns, "plain", "ledger", "true", 0)
	distlock(t, ns, "rerun", "job/"+run.Name).expectExit(t, cli.ExitFailed, "has not finished")
	distlock(t, ns, "rerun", "job/plain").expectExit(t, cli.ExitFailed, "has no scheduled time")
	distlock(t, ns, "rerun", "job/other-"+newYearMinutes).expectExit(t, cli.ExitFailed, "the history of its lock")
	fixture.Must(t, admin.Delete(t.Context(), run, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	gone := distlock(t, ns, "rerun", "job/"+run.Name).expectExit(t, cli.ExitFailed, "--scheduled="+newYearInUTC)
	paste(t, gone.err, "distlock rerun")
}
