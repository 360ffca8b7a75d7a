package integration

import (
	"fmt"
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
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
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
	return runAt(t, cron, newYearOf(2026))
}

func newYearOf(year int) time.Time {
	return time.Date(year, time.January, 1, 0, 0, 0, 0, time.FixedZone("", int((5*time.Hour+30*time.Minute).Seconds())))
}

func runAt(t *testing.T, cron *batchv1.CronJob, at time.Time) *batchv1.Job {
	t.Helper()
	run := &batchv1.Job{ObjectMeta: metaName(cron.Namespace, fmt.Sprint(cron.Name, "-", at.Unix()/60)), Spec: *cron.Spec.JobTemplate.Spec.DeepCopy()}
	run.Annotations = map[string]string{batchv1.CronJobScheduledTimestampAnnotation: at.Format(time.RFC3339)}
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
	if onCall, said := rerun(t, ns, "cronjob/billing", "--scheduled", newYearInUTC); onCall != mine || !strings.Contains(said, "in progress") {
		t.Errorf("the second call printed %s, and said %q", onCall, said)
	}
	fixture.Must(t, admin.Delete(t.Context(), blocker))
	untilJob(t, ns, mine, "complete", fixture.Complete)
	untilRecorded(t, ns, 1)

	late, said := rerun(t, ns, "job/"+failed.Name, "--force")
	if late != mine {
		t.Errorf("the call after the success printed %s", late)
	}
	expectJobCount(t, ns, 2)
	expectRuns(2)
	paste(t, said, "distlock forget")
	distlock(t, ns, "rerun", "job/"+mine).expectExit(t, cli.ExitFailed, "has succeeded", "--force")
	distlock(t, ns, "rerun", "job/"+failed.Name).expectExit(t, cli.ExitFailed, "its record was removed")
	again, _ := rerun(t, ns, "cronjob/billing", "--scheduled", newYearInUTC, "--force")
	expectOutcome(t, ns, again, v1alpha1.OutcomeSucceeded)
	expectRuns(3)
}

func untilRecorded(t *testing.T, ns string, records int) *v1alpha1.DistLock {
	t.Helper()
	return untilLock(t, ns, "ledger", "recording the work", func(l *v1alpha1.DistLock) bool { return len(l.Status.Done) == records })
}

// A success from before the CronJob had once is repeated only if the user names its Job, and adds --force.
func TestRerun_SuccessBeforeRecords(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	cron := billing(t, ns, "billing", "true", nil)
	run := expectOutcome(t, ns, runAtNewYear(t, cron).Name, v1alpha1.OutcomeSucceeded)
	distlock(t, ns, "rerun", "job/"+run.Name, "--dry-run").expectExit(t, 0, "created (dry run)", "a second rerun repeats the work")
	patch(t, cron, `{"metadata": {"annotations": {"distlock.dev/once": "billing"}}}`)
	if name, _ := rerun(t, ns, "cronjob/billing", "--scheduled", newYear, "--force"); name != run.Name {
		t.Errorf("rerun printed %s", name)
	}
	distlock(t, ns, "rerun", "job/"+run.Name).expectExit(t, cli.ExitFailed, "has succeeded", "--force")
	expectJobCount(t, ns, 1)
	rerun(t, ns, "job/"+run.Name, "--force")
	expectJobCount(t, ns, 2)
}

func patch(t *testing.T, object client.Object, change string) {
	t.Helper()
	fixture.Must(t, admin.Patch(t.Context(), object, client.RawPatch(types.MergePatchType, []byte(change))))
}

func patchStatus(t *testing.T, object client.Object, status string) {
	t.Helper()
	fixture.Must(t, admin.Status().Patch(t.Context(), object, client.RawPatch(types.MergePatchType, []byte(`{"status": `+status+`}`))))
}

// A rerun neither gives up nor overtakes a waiter, and the command says which CronJobs can lose runs behind it.
func TestRerun_WaitsItsTurn(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	billing(t, ns, "skipping", "true", map[string]string{"if-held": "Skip"})
	billing(t, ns, "hurried", "true", map[string]string{"wait-timeout": "1s", "ahead": "1h"})
	billing(t, ns, "single", "true", nil, func(s *batchv1.CronJobSpec) { s.ConcurrencyPolicy = batchv1.ForbidConcurrent })
	blocker := untilClaim(t, ns, claimOn(t, ns, "blocker", "ledger").Name, v1alpha1.ReasonGranted)
	first, said := rerun(t, ns, "cronjob/skipping", "--scheduled", newYear)
	const want = "CronJob/hurried (wait-timeout), CronJob/single (concurrencyPolicy: Forbid), CronJob/skipping (if-held: Skip) can be lost"
	if !strings.Contains(said, want) || !strings.Contains(said, "--since") {
		t.Errorf("rerun said %q", said)
	}
	billing(t, ns, "suspended", "true", map[string]string{"if-held": "Skip"}, func(s *batchv1.CronJobSpec) { s.Suspend = new(true) })
	if _, said := rerun(t, ns, "cronjob/suspended", "--scheduled", newYear, "--dry-run"); strings.Contains(said, "CronJob/suspended") {
		t.Errorf("for a CronJob without scheduled runs, rerun said %q", said)
	}
	second, _ := rerun(t, ns, "cronjob/hurried", "--scheduled", newYear)
	if l := untilLock(t, ns, "ledger", "requested by both", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 2 }); l.Status.Queue[0].Ref.Name != first {
		t.Errorf("the queue is %+v", l.Status.Queue)
	}
	fixture.Must(t, admin.Delete(t.Context(), blocker))
	expectOutcome(t, ns, first, v1alpha1.OutcomeSucceeded)
	if job := expectOutcome(t, ns, second, v1alpha1.OutcomeSucceeded); job.Annotations[v1alpha1.WaitTimeoutAnnotation] != "" {
		t.Errorf("the rerun has the annotations %v", job.Annotations)
	}
}

// A rerun whose cooldown would cancel the next scheduled run is refused, until the user follows the remedy.
func TestRerun_Cooldown(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger", fixture.Spec(v1alpha1.DistLockSpec{MinHoldSeconds: 79200}))
	dueIn := func(hours int) func(*batchv1.CronJobSpec) {
		return func(s *batchv1.CronJobSpec) {
			due := time.Now().UTC().Add(time.Duration(hours) * time.Hour)
			s.Schedule = fmt.Sprintf("%d %d * * *", due.Minute(), due.Hour())
			s.TimeZone = new("Etc/UTC")
		}
	}
	rerunOf := func(cron *batchv1.CronJob) result {
		at := diagnosis.ScheduleOf(cron).Next(newYearOf(2026))
		return distlock(t, ns, "rerun", "cronjob/"+cron.Name, "--dry-run=server", "--scheduled", at.Format(time.RFC3339))
	}
	skips := map[string]string{"if-held": "Skip"}
	rerunOf(billing(t, ns, "later", "true", skips, dueIn(23))).expectSuccess(t)
	rerunOf(billing(t, ns, "waiting", "true", nil, dueIn(21))).expectSuccess(t)
	rerunOf(billing(t, ns, "patient", "true", map[string]string{"wait-timeout": "2h"}, dueIn(21))).expectSuccess(t)
	digest := billing(t, ns, "digest", "true", skips, dueIn(21))
	refused := rerunOf(digest).expectExit(t, cli.ExitFailed, "would cancel the run", "79200")
	paste(t, strings.ReplaceAll(refused.err, "'", ""), "patch")
	rerunOf(digest).expectSuccess(t)
}

// The settings of a key cannot be edited, and those of its parent apply to every key. So the remedy for a key begins with detaching it.
func TestRerun_CooldownOfKey(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "tenants", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, MinHoldSeconds: 79200}))
	hourly := func(s *batchv1.CronJobSpec) { s.Schedule, s.Suspend = "0 * * * *", new(true) }
	billing(t, ns, "digest", "true", map[string]string{"lock": "tenants.a", "if-held": "Skip"}, hourly)
	args := []string{"rerun", "cronjob/digest", "--scheduled", newYear}
	advice := remedy.SuspendCooldownOfKey.Text("tenants")
	distlock(t, ns, args...).expectExit(t, cli.ExitFailed, "would cancel the run", advice)

	jobOn(t, ns, "earlier", "tenants.a", "true", 0)
	untilJob(t, ns, "earlier", "complete", fixture.Complete)
	key := untilLock(t, ns, "tenants.a", "in cooldown", func(l *v1alpha1.DistLock) bool { return l.Status.ClosedSeconds > 0 })
	distlock(t, ns, args...).expectExit(t, cli.ExitFailed, advice)
	patch(t, key, `{"metadata": {"ownerReferences": null}}`)
	patch(t, key, `{"spec": {"minHoldSeconds": 0}}`)
	name, _ := rerun(t, ns, args[1:]...)
	expectOutcome(t, ns, name, v1alpha1.OutcomeSucceeded)
}

// A lock with a hub never grants a Job that names a pause, and that Job would keep its time in progress.
func TestRerun_DuringPauseWithHub(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger", fixture.Spec(v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "hub"}}))
	billing(t, ns, "billing", "true", nil)
	distlock(t, ns, "rerun", "cronjob/billing", "--scheduled", newYear, "--during-pause=repair").expectExit(t, cli.ExitUsage, "has a hub")
	expectNoJobs(t, ns)
}

// A rerun says that a pause blocks it. With the pause's ID, it runs once the Job without that ID is gone, and the lock stays paused.
func TestRerun_DuringPause(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	billing(t, ns, "billing", "true", map[string]string{"during-pause": "other"})
	distlock(t, ns, "pause", "ledger", "--id", "repair", "--reason", "a run has failed").expectSuccess(t)
	args := []string{"cronjob/billing", "--scheduled", newYear}
	mistyped := append([]string{"rerun", "--dry-run", "--during-pause=repiar"}, args...)
	distlock(t, ns, mistyped...).expectExit(t, 0, `has no pause "repiar"`, `until the pause "repair" has ended`)
	if _, said := rerun(t, ns, args...); !strings.Contains(said, "delete its waiting Job") || !strings.Contains(said, "--during-pause=repair") {
		t.Errorf("rerun said %q", said)
	}
	args = append(args, "--during-pause=repair")
	refused := distlock(t, ns, append([]string{"rerun"}, args...)...).expectExit(t, cli.ExitFailed, "is waiting")
	paste(t, refused.err, "delete")
	name, said := rerun(t, ns, args...)
	if strings.Contains(said, "pause") {
		t.Errorf("rerun said %q", said)
	}
	expectOutcome(t, ns, name, v1alpha1.OutcomeSucceeded)
	distlock(t, ns, "list").expectExit(t, 0, "Paused")
}

// With if-outdated: Fail, a rerun that has waited for a deploy does not start the old code.
func TestRerun_Outdated(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	deploy := untilClaim(t, ns, claimOn(t, ns, "deploy", "ledger").Name, v1alpha1.ReasonGranted)
	cron := billing(t, ns, "billing", "true", map[string]string{"if-outdated": "Fail"})
	old, _ := rerun(t, ns, "cronjob/billing", "--scheduled", newYear)
	change := `[{"op": "replace", "path": "/spec/jobTemplate/spec/template/spec/containers/0/command/2", "value": "echo new"}]`
	fixture.Must(t, admin.Patch(t.Context(), cron, client.RawPatch(types.JSONPatchType, []byte(change))))
	patch(t, cron, `{"spec": {"suspend": true}}`)
	fixture.Must(t, admin.Delete(t.Context(), deploy))
	expectOutcome(t, ns, old, v1alpha1.OutcomeOutdated)
	current, _ := rerun(t, ns, "job/"+old)
	expectOutcome(t, ns, current, v1alpha1.OutcomeSucceeded)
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

// The record may be that of a CronJob for other work. So a run that has failed for that reason is not done, and neither is its rerun.
func TestRerun_OnceNameShared(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	copied := billing(t, ns, "copy", "true", map[string]string{"once": "billing"})
	billing(t, ns, "twin", "true", map[string]string{"once": "billing", "if-done": "Skip"})
	expectOutcome(t, ns, runAtNewYear(t, billing(t, ns, "billing", "true", map[string]string{"once": "billing"})).Name, v1alpha1.OutcomeSucceeded)
	failed := expectOutcome(t, ns, runAtNewYear(t, copied).Name, v1alpha1.OutcomeFailed)
	distlock(t, ns, "rerun", "job/"+failed.Name).expectExit(t, cli.ExitFailed, "another CronJob", "--force")
	ofCopy, _ := rerun(t, ns, "job/"+failed.Name, "--force")
	if ending := workload.FinalCondition(untilJob(t, ns, ofCopy, "finished", jobHasEnded)); ending.Reason != v1alpha1.ReasonOnceNameShared {
		t.Errorf("the copy's rerun has ended with %+v", ending)
	}
	if ofTwin, said := rerun(t, ns, "cronjob/twin", "--scheduled", newYear); ofTwin != "" {
		t.Errorf("the twin's rerun printed %s, and said %q", ofTwin, said)
	}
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

// A record for an earlier time does not show that the work is still to be done, because a rerun may have written it.
func TestRerun_EarlierRecordProvesNothing(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	patchStatus(t, lockIn(t, ns, "ledger", fixture.Spec(v1alpha1.DistLockSpec{Remember: 100})), `{"done": ["billing@1735669800"]}`)
	billing(t, ns, "billing", "true", map[string]string{"once": "billing"})
	args := []string{"rerun", "cronjob/billing", "--dry-run=server", "--scheduled", newYear}
	distlock(t, ns, args...).expectExit(t, cli.ExitFailed, "may not reach back", "--force")
	distlock(t, ns, append(args, "--force")...).expectExit(t, 0, "created")
}

// A failed run needs no --force although its lock has no recorded period, as after an upgrade, or is a key that was deleted when idle.
// It does once the lock has a hub, which has the records of the other clusters.
func TestRerun_FailedRunWithoutPeriod(t *testing.T) {
	t.Parallel()
	ns, dir := ledgerWithRemember(t), t.TempDir()
	cron := billing(t, ns, "billing", "! mkdir "+dir+"/failed", map[string]string{"once": "billing"})
	failed := expectOutcome(t, ns, runAt(t, cron, newYearOf(2025)).Name, v1alpha1.OutcomeFailed)
	runAtNewYear(t, cron)
	l := untilRecorded(t, ns, 1)
	if since := (protocol.State{Status: l.Status}).RecordedPeriod("billing").Since; since < l.CreationTimestamp.Unix()-1 {
		t.Errorf("the period begins at %d, before its first record was written", since)
	}
	patchStatus(t, l, `{"recordedPeriods": null}`)
	distlock(t, ns, "rerun", "job/"+failed.Name, "--dry-run").expectExit(t, 0, "created")
	patch(t, l, `{"spec": {"remember": null, "hub": {"name": "hub"}}}`)
	distlock(t, ns, "rerun", "job/"+failed.Name, "--dry-run").expectExit(t, cli.ExitFailed, "only the hub")

	lockIn(t, ns, "tenants", fixture.Spec(v1alpha1.DistLockSpec{Remember: 100, PerKey: true}))
	ofKey := runAtNewYear(t, billing(t, ns, "tenant", "false", map[string]string{"lock": "tenants.a", "once": "billing"}))
	expectOutcome(t, ns, ofKey.Name, v1alpha1.OutcomeFailed)
	key := untilLock(t, ns, "tenants.a", "free", isFree)
	fixture.Must(t, admin.Delete(t.Context(), key))
	distlock(t, ns, "rerun", "job/"+ofKey.Name, "--dry-run").expectExit(t, 0, "created")
}

// A dry run creates nothing, and anybody can create the manifest that it prints.
func TestRerun_PrintedManifest(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	billing(t, ns, "billing", "true", map[string]string{"once": "billing"})
	args := []string{"rerun", "cronjob/billing", "--force", "--scheduled", newYear}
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
	expectJobCount(t, ns, 0)
}

func expectJobCount(t *testing.T, ns string, want int) {
	t.Helper()
	var jobs batchv1.JobList
	fixture.Must(t, admin.List(t.Context(), &jobs, client.InNamespace(ns)))
	if len(jobs.Items) != want {
		t.Errorf("the Jobs are %v, want %d", cli.NamesIn(&jobs), want)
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
		"cronjob/billing --scheduled=2026-01-01T00:00:00Z":                     "are " + newYear + " and 2027-01-01T00:00:00+05:30",
		"cronjob/billing --scheduled=" + newYear + " --scheduled=" + newYear:   "cannot be repeated",
		"cronjob/billing cronjob/zoneless --scheduled=" + newYear:              "unexpected argument",
		"cronjob/billing --during-pause=A --scheduled=" + newYear:              "must be the ID of a pause",
		"cronjob/billing --scheduled=2025-12-31T18:30:01Z":                     "is not on the schedule",
		"cronjob/billing --scheduled=" + future:                                "is in the future",
		"cronjob/billing --time-zone=Etc/UTC --scheduled=2026-01-01T00:00:00Z": "differs from the CronJob's",
		"cronjob/zoneless --scheduled=" + newYear:                              "--time-zone: is required",
		"cronjob/zoneless --time-zone=Etc/UTC --scheduled=" + newYear:          "is not on the schedule",
		"cronjob/zoneless --time-zone=Local --scheduled=" + newYear:            "must be a time zone",
		"cronjob/interval --scheduled=" + newYear:                              "has no fixed times",
		"job/billing-1 --scheduled=" + newYear:                                 "cannot be combined with a Job",
	} {
		distlock(t, ns, strings.Fields("rerun "+line)...).expectExit(t, cli.ExitUsage, want)
	}
	expectNoJobs(t, ns)
	rerun(t, ns, "cronjob/zoneless", "--time-zone=Asia/Kolkata", "--scheduled", newYear)
}

// A zone must fit the CronJob's last run, unless the time is known or the user insists. It is not needed if only UTC fits.
func TestRerun_ZoneFitsLastRun(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	for name, last := range map[string]string{"kolkata": newYearInUTC, "utc": "2026-01-01T00:00:00Z"} {
		cron := billing(t, ns, name, "true", nil, func(s *batchv1.CronJobSpec) { s.TimeZone, s.Suspend = nil, new(true) })
		patchStatus(t, cron, `{"lastScheduleTime": "`+last+`"}`)
	}
	for line, want := range map[string]string{
		"cronjob/kolkata --scheduled=2025-01-01T00:00:00Z":                               "--time-zone: is required",
		"cronjob/kolkata --scheduled=2025-01-01T00:00:00Z --time-zone=Etc/UTC":           "correct the zone",
		"cronjob/kolkata --scheduled=2025-01-01T00:00:00Z --time-zone=Etc/UTC --force":   "created",
		"cronjob/kolkata --scheduled=2025-01-01T00:00:00+05:30 --time-zone=Asia/Kolkata": "created",
		"cronjob/kolkata --scheduled=" + newYear:                                         "created",
		"cronjob/kolkata --time-zone=Etc/UTC --scheduled=" + newYear:                     "created",
		"cronjob/utc --scheduled=2025-01-01T00:00:00Z":                                   "created",
	} {
		code := cli.ExitUsage
		if want == "created" {
			code = 0
		}
		distlock(t, ns, strings.Fields("rerun --dry-run "+line)...).expectExit(t, code, want)
	}
}

// The command that is suggested for a deleted Job works, although the schedule has changed or has no fixed times. If no command
// would accept the time, none is suggested.
func TestRerun_SuggestionForDeletedJob(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	for name, c := range map[string]struct {
		schedule, last string
		annotations    map[string]string
	}{
		"moved":    {schedule: "0 1 1 1 *", last: newYearInUTC, annotations: map[string]string{"once": "moved"}},
		"interval": {schedule: "@every 8760h", last: "2025-12-31T18:30:07Z"},
	} {
		cron := billing(t, ns, name, "true", c.annotations, func(s *batchv1.CronJobSpec) { s.Schedule, s.Suspend = c.schedule, new(true) })
		if r := distlock(t, ns, "rerun", "job/"+name+"-"+newYearMinutes); r.code != cli.ExitFailed || strings.Contains(r.err, "kubectl") {
			t.Errorf("%s: for a time that is not known, rerun exited with %d: %s", name, r.code, r.err)
		}
		patchStatus(t, cron, `{"lastScheduleTime": "`+c.last+`"}`)
		paste(t, distlock(t, ns, "rerun", "job/"+name+"-"+newYearMinutes).expectExit(t, cli.ExitFailed).err, "distlock rerun")
	}
	expectJobCount(t, ns, 2)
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
