package fleet_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

// These tests follow the manual's procedures for moving and restoring locks between real control planes. They judge
// the outcome by a log in which each pod notes its work and its token.

const (
	backupPage = "docs/operations/backup.md"
	movePage   = "docs/operations/move.md"

	once = v1alpha1.OnceAnnotation

	// oldToken is above every resourceVersion of these clusters, as the tokens of a long-lived cluster are.
	oldToken = 1_000_000_000
)

// site is one namespace in all clusters, and the log of the work that has run in it.
type site struct {
	*testing.T
	ns, dir string
}

func newSite(t *testing.T) site {
	t.Helper()
	return newSiteIn(t, namespaceOf(t), all.Hub, east, west)
}

// newSiteIn returns a site whose namespace exists only in some clusters.
func newSiteIn(t *testing.T, ns string, clusters ...*fleet.Cluster) site {
	t.Helper()
	s := site{T: t, ns: ns, dir: t.TempDir()}
	for _, c := range clusters {
		s.in(c).Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.ns}})
	}
	return s
}

func (s site) in(c *fleet.Cluster) fixture.Workspace { return fixture.In(s.T, c.Client, s.ns) }

// commands returns a page's commands for this site. The old cluster is east, and the new one is west. -A is narrowed to the
// site, because other tests share the clusters.
func (s site) commands(page, name string) string {
	s.Helper()
	return strings.NewReplacer("payments", s.ns, " -A", " -n "+s.ns, "--context old", "--context east", "--context new", "--context west").
		Replace(env.Commands(s.T, page, name))
}

// forOneNamespace returns a command of the backup page, with the flag that the page adds to its step for one namespace.
func (s site) forOneNamespace(name string, step int) string {
	s.Helper()
	addition := regexp.MustCompile(fmt.Sprintf("In step %d, add `(\\S+) payments`", step))
	flag := addition.FindStringSubmatch(env.ExpandedPage(s.T, backupPage))
	if flag == nil {
		s.Fatalf("%s adds no flag to step %d", backupPage, step)
	}
	return strings.TrimSpace(s.commands(backupPage, name)) + " " + flag[1] + " " + s.ns
}

// sh runs commands with the plugin, in the site's directory and with a cluster as the current context.
func (s site) sh(c *fleet.Cluster, commands string) string {
	s.Helper()
	return shell(s.T, fmt.Sprintf("PATH='%s':$PATH\ncd '%s'\nkubectl config use-context %s >/dev/null\n%s", filepath.Dir(env.BuildPlugin(s.T)), s.dir, c.Name, commands))
}

// oldLock creates a lock that has been in use for a long time.
func (s site) oldLock(c *fleet.Cluster, name string, spec v1alpha1.DistLockSpec) {
	s.Helper()
	s.patchStatus(c, s.in(c).CreateLock(name, fixture.Spec(spec)), fmt.Sprintf(`{"fencingToken": %d}`, oldToken))
}

func (s site) patchStatus(c *fleet.Cluster, o client.Object, status string) {
	s.Helper()
	fixture.Must(s, c.Client.Status().Patch(s.Context(), o, client.RawPatch(types.MergePatchType, []byte(`{"status": `+status+`}`))))
}

// job returns a Job that logs its name, its lock and its token. annotations are pairs of a key and a value.
func (s site) job(name, lock string, annotations ...string) *batchv1.Job {
	j := fixture.Job(s.ns, name, lock, "sh", "-c", fmt.Sprintf("echo %s %s $%s >>%s/log", name, lock, v1alpha1.TokenEnv, s.dir))
	for pair := range slices.Chunk(annotations, 2) {
		j.Annotations[pair[0]] = pair[1]
	}
	return j
}

// run submits Jobs, and waits until they have finished and their locks are free.
func (s site) run(c *fleet.Cluster, jobs ...*batchv1.Job) {
	s.Helper()
	for _, j := range jobs {
		s.in(c).CreateJob(j)
	}
	s.awaitIdle(c)
}

// awaitIdle waits until every Job in a cluster has finished, and no lock is held there or at the hub.
func (s site) awaitIdle(c *fleet.Cluster) {
	s.Helper()
	fixture.Until(s, "all work in "+c.Name+" has ended", func() bool {
		var jobs batchv1.JobList
		var locks, atHub v1alpha1.DistLockList
		fixture.Must(s, c.Client.List(s.Context(), &jobs, client.InNamespace(s.ns)))
		fixture.Must(s, c.Client.List(s.Context(), &locks, client.InNamespace(s.ns)))
		fixture.Must(s, all.Hub.Client.List(s.Context(), &atHub, client.InNamespace(s.ns)))
		isUnfinished := func(j batchv1.Job) bool { return !fixture.Finished(&j) }
		isHeld := func(l v1alpha1.DistLock) bool { return len(l.Status.Holders) > 0 }
		return !slices.ContainsFunc(jobs.Items, isUnfinished) && !slices.ContainsFunc(slices.Concat(locks.Items, atHub.Items), isHeld)
	})
}

// deployCronJob creates a yearly run-once CronJob on ledger.
func (s site) deployCronJob(c *fleet.Cluster, name string) {
	s.Helper()
	run := s.job(name, "ledger", v1alpha1.OnceAnnotation, name)
	halfAYearAgo := time.Now().AddDate(0, -6, 0)
	s.in(c).Create(&batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: run.Annotations},
		Spec:       batchv1.CronJobSpec{Schedule: fmt.Sprintf("0 0 1 %d *", halfAYearAgo.Month()), JobTemplate: batchv1.JobTemplateSpec{Spec: run.Spec}},
	})
}

// startMissedRun lets Kubernetes start a CronJob's last scheduled time as a missed run, which is the same time in every
// cluster.
func (s site) startMissedRun(c *fleet.Cluster, name string) {
	s.Helper()
	cronJob := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name}}
	aYearAgo := time.Now().AddDate(-1, 0, 0).Truncate(time.Second)
	s.patchStatus(c, cronJob, fmt.Sprintf(`{"lastScheduleTime": %q}`, aYearAgo.Format(time.RFC3339)))
	fixture.Await(s, c.Client, cronJob, "scheduled", func(cj *batchv1.CronJob) bool { return cj.Status.LastScheduleTime.After(aYearAgo) })
}

// expectRuns checks that exactly this work has run, and that the tokens of each lock have increased throughout.
func (s site) expectRuns(want ...string) {
	s.Helper()
	log, err := os.ReadFile(filepath.Join(s.dir, "log"))
	fixture.Must(s, err)
	var ran []string
	last := map[string]int64{}
	for line := range strings.Lines(string(log)) {
		fields := strings.Fields(line)
		name, lock := fields[0], fields[1]
		token, err := strconv.ParseInt(fields[2], 10, 64)
		fixture.Must(s, err)
		if token <= last[lock] {
			s.Errorf("%s has the token %d of %s, after %d", name, token, lock, last[lock])
		}
		last[lock] = token
		ran = append(ran, name)
	}
	if !slices.Equal(slices.Sorted(slices.Values(ran)), slices.Sorted(slices.Values(want))) {
		s.Errorf("want the runs %q, got:\n%s", want, log)
	}
}

// protection is the labels that enforce hold ownership and Pod Security.
var protection = labels.Set{v1alpha1.GuardHoldsLabel: "true", "pod-security.kubernetes.io/enforce": "baseline"}

func (s site) protect(c *fleet.Cluster) {
	s.Helper()
	s.sh(c, "kubectl label namespace "+s.ns+" "+strings.ReplaceAll(protection.String(), ",", " "))
}

func (s site) expectProtected(c *fleet.Cluster) {
	s.Helper()
	var namespace corev1.Namespace
	fixture.Must(s, c.Client.Get(s.Context(), client.ObjectKey{Name: s.ns}, &namespace))
	if !protection.AsSelector().Matches(labels.Set(namespace.Labels)) {
		s.Errorf("the namespace in %s has only the labels %v", c.Name, namespace.Labels)
	}
}

// joinHub creates the lock shared at the hub, and in east with that hub.
func (s site) joinHub() {
	s.Helper()
	s.oldLock(all.Hub, "shared", v1alpha1.DistLockSpec{Remember: 5, AllowedNamespaces: []string{east.Name, west.Name}})
	s.in(east).CreateLock("shared", fixture.Spec(v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: fleet.HubName}}))
}

// After a move, no finished work runs again, new work does, and the tokens go on increasing. That includes keys with and
// without records, a run that was waiting when its CronJob was suspended, and a lock with a hub.
func TestMove_ToNewCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.oldLock(east, "ledger", v1alpha1.DistLockSpec{Remember: 5})
	s.oldLock(east, "orders", v1alpha1.DistLockSpec{Remember: 5, PerKey: true})
	s.joinHub()
	s.run(east, s.job("migrate", "ledger", once, "schema-42"), s.job("refund", "orders.1", once, "refund"), s.job("ship", "orders.2"), s.job("pay", "shared", once, "pay"))
	reservation := s.in(east).CreateClaim("reservation", "ledger")
	s.in(east).AwaitClaim("reservation", v1alpha1.ReasonGranted)
	s.deployCronJob(east, "invoices")
	s.startMissedRun(east, "invoices")

	s.protect(east)
	s.sh(east, s.commands(movePage, "labels"))
	s.expectProtected(west)
	s.sh(east, s.commands(movePage, "suspend"))
	if suspended := s.sh(east, "kubectl get cronjob invoices -n "+s.ns+" -o jsonpath={.spec.suspend}"); suspended != "true" {
		t.Errorf("spec.suspend is %q", suspended)
	}
	unfinished := s.commands(movePage, "unfinished")
	if listed := strings.Fields(s.sh(east, unfinished)); len(listed) != 1 || !strings.HasPrefix(listed[0], "invoices-") {
		t.Errorf("want only the waiting run to be unfinished, got %q", listed)
	}
	fixture.Must(t, east.Client.Delete(t.Context(), reservation))
	s.awaitIdle(east)
	if listed := s.sh(east, unfinished); listed != "" {
		t.Errorf("still unfinished: %s", listed)
	}
	if said := s.sh(west, s.commands(movePage, "import")); strings.Contains(said, "warning") {
		t.Errorf("the import warns:\n%s", said)
	}

	for _, name := range []string{"invoices", "reminders"} {
		s.deployCronJob(west, name)
		s.startMissedRun(west, name)
	}
	s.run(west,
		s.job("migrate", "ledger", once, "schema-42"), s.job("refund", "orders.1", once, "refund"), s.job("pay", "shared", once, "pay"),
		s.job("new-refund", "orders.1", once, "second-refund"), s.job("new-ship", "orders.2"), s.job("new-pay", "shared", once, "second-pay"))
	s.expectRuns("migrate", "refund", "ship", "pay", "invoices", "reminders", "new-refund", "new-ship", "new-pay")
}

// After a restore, no dropped or unfinished Job runs, and neither does recorded work. The tokens exceed those that the
// old cluster has issued after the backup, and the namespace has its labels. The test stands in for Velero.
func TestRestore_WithVeleroStandIn(t *testing.T) {
	t.Parallel()
	s := newSiteIn(t, namespaceOf(t), east)
	s.protect(east)
	s.oldLock(east, "ledger", v1alpha1.DistLockSpec{Remember: 5})
	s.oldLock(east, "orders", v1alpha1.DistLockSpec{Remember: 5, PerKey: true})
	s.run(east, s.job("migrate", "ledger", once, "schema-42"), s.job("refund", "orders.1", once, "refund"))
	freeze := s.in(east).CreateClaim("freeze", "ledger")
	s.in(east).AwaitClaim("freeze", v1alpha1.ReasonGranted)
	s.in(east).CreateJob(s.job("skipped", "ledger", v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld))
	s.in(east).CreateJob(s.job("timed-out", "ledger", v1alpha1.WaitTimeoutAnnotation, "1s"))
	s.in(east).CreateJob(s.job("deploy-1", "ledger", v1alpha1.SupersedeAnnotation, "deploy"))
	s.in(east).AwaitLock("ledger", "waited for by deploy-1", func(l *v1alpha1.DistLock) bool {
		return slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Ref.Name == "deploy-1" })
	})
	s.in(east).CreateJob(s.job("deploy-2", "ledger", v1alpha1.SupersedeAnnotation, "deploy"))
	for _, name := range []string{"skipped", "timed-out", "deploy-1"} {
		s.in(east).AwaitJob(name, "dropped", fixture.Finished)
	}
	s.createJobWithoutLock(east)

	s.sh(east, s.commands(backupPage, "export")+s.commands(backupPage, "unfinished"))
	backup := backUp(t, east, s.ns)
	if listed := s.sh(east, "cat unfinished-jobs.txt"); listed != s.ns+" deploy-2\n" {
		t.Errorf("the unfinished Jobs are %q", listed)
	}
	fixture.Must(t, east.Client.Delete(t.Context(), freeze))
	s.sh(east, "kubectl delete job without-lock -n "+s.ns)
	s.run(east, s.job("late-ship", "orders.2"))

	s.restore(west, backup, s.commands(backupPage, "namespaces"))
	if said := s.sh(west, s.commands(backupPage, "import")); !strings.Contains(said, "/ledger was held at the export") {
		t.Errorf("the import does not warn about the hold:\n%s", said)
	}
	s.restore(west, backup, s.commands(backupPage, "velero"))
	s.expectProtected(west)
	s.resumeJobWithoutLock(west)
	s.run(west, s.job("migrate", "ledger", once, "schema-42"), s.job("refund", "orders.1", once, "refund"), s.job("deploy-3", "ledger"), s.job("new-ship", "orders.2"))
	s.expectRuns("migrate", "refund", "deploy-2", "late-ship", "deploy-3", "new-ship")
}

// A restore of one namespace brings back its labels, its records and its Jobs without a lock. It changes nothing in a live
// namespace, and does not recreate one that was deleted.
func TestRestore_OneNamespace(t *testing.T) {
	t.Parallel()
	s := newSiteIn(t, namespaceOf(t), east)
	live := newSiteIn(t, s.ns+"-live", east, west)
	deleted := newSiteIn(t, s.ns+"-deleted", east)
	for _, one := range []site{s, live, deleted} {
		one.oldLock(east, "ledger", v1alpha1.DistLockSpec{Remember: 5})
		one.run(east, one.job("migrate", "ledger", once, "schema-42"))
		one.createJobWithoutLock(east)
	}
	live.oldLock(west, "ledger", v1alpha1.DistLockSpec{Remember: 5})
	s.protect(east)
	s.sh(east, env.Commands(t, backupPage, "export"))
	backup := backUp(t, east, s.ns, live.ns, deleted.ns)

	s.restore(west, backup, s.commands(backupPage, "onenamespace"))
	s.sh(west, s.forOneNamespace("import", 3))
	s.restore(west, backup, s.forOneNamespace("velero", 5))

	s.expectProtected(west)
	s.resumeJobWithoutLock(west)
	s.run(west, s.job("migrate", "ledger", once, "schema-42"), s.job("deploy", "ledger"))
	s.expectRuns("migrate", "deploy")
	if found := s.sh(west, "kubectl get -o name --ignore-not-found -n "+live.ns+" job/without-lock namespace/"+deleted.ns); found != "" {
		t.Fatalf("the restore has created:\n%s", found)
	}
	live.run(west, live.job("migrate-again", "ledger", once, "schema-42"))
	if log := live.sh(west, "cat log"); !strings.Contains(log, "migrate-again") {
		t.Errorf("the live namespace has skipped work that it had no record of:\n%s", log)
	}
}

// createJobWithoutLock creates a Job that a restore must bring back, because it is unfinished and requests no lock.
func (s site) createJobWithoutLock(c *fleet.Cluster) {
	s.Helper()
	s.in(c).CreateJob(fixture.Job(s.ns, "without-lock", "", "true"), func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
}

func (s site) resumeJobWithoutLock(c *fleet.Cluster) {
	s.Helper()
	s.sh(c, `kubectl patch job without-lock -p '{"spec": {"suspend": false}}' -n `+s.ns)
}

// Raising all tokens of a restored member, with or without the plugin, leaves its locks with a hub grantable.
func TestRestore_RaiseAllInMember(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.joinHub()
	s.in(east).CreateLock("ledger")
	s.run(east, s.job("before", "shared"))
	for _, raise := range []string{s.commands(backupPage, "raise"), "kubectl distlock raise --all -n " + s.ns} {
		if said := s.sh(east, raise); !strings.Contains(said, s.ns+"/shared, because hub main") {
			t.Fatalf("%s\nprints:\n%s", raise, said)
		}
	}
	s.run(east, s.job("after", "shared"))
	s.expectRuns("before", "after")
	s.in(east).AwaitLock("ledger", "raised", func(l *v1alpha1.DistLock) bool { return l.Status.FencingToken > oldToken })
}

// A lock and its keys keep their tokens and records when they move to a hub that another member already uses, and back.
// That includes ledger.vip, a key that a user has created.
func TestHub_StateSurvivesMoveAndReturn(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.in(all.Hub).CreateLock("ledger", fixture.Spec(v1alpha1.DistLockSpec{Remember: 5, PerKey: true, AllowedNamespaces: []string{east.Name, west.Name}}))
	s.in(west).CreateLock("ledger", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, Hub: &v1alpha1.Hub{Name: fleet.HubName}}))
	s.oldLock(east, "ledger", v1alpha1.DistLockSpec{Remember: 5, PerKey: true})
	s.oldLock(east, "ledger.vip", v1alpha1.DistLockSpec{Remember: 9})
	s.in(east).CreateLock("ledger-2")
	s.run(west, s.job("west", "ledger.main", once, "west"))
	s.run(east, s.job("east", "ledger.main", once, "east"), s.job("key", "ledger.1", once, "key"), s.job("plain", "ledger.2"), s.job("vip", "ledger.vip", once, "vip"))

	if said := s.moveToHub(); strings.Contains(said, "ledger-2") {
		t.Errorf("another lock has moved:\n%s", said)
	}
	s.run(east, s.job("west-again", "ledger.main", once, "west"), s.job("plain-at-hub", "ledger.2"), s.job("vip-at-hub", "ledger.vip", once, "at-hub"))
	s.run(west, s.job("east-again", "ledger.main", once, "east"), s.job("key-again", "ledger.1", once, "key"), s.job("at-hub", "ledger.main", once, "at-hub"), s.job("key-at-hub", "ledger.3", once, "key"))
	s.run(all.Hub, s.job("vip-again", "ledger.vip", once, "vip"), s.job("vip-at-hub-again", "ledger.vip", once, "at-hub"), s.job("vip-in-hub", "ledger.vip", once, "in-hub"))

	s.sh(east, strings.Replace(s.commands(multiClusterPage, "move"), "from=east to=main", "from=main to=east", 1)+s.commands(multiClusterPage, "detach"))
	s.run(east, s.job("at-hub-again", "ledger.main", once, "at-hub"), s.job("key-at-hub-again", "ledger.3", once, "key"),
		s.job("back", "ledger.main", once, "back"), s.job("key-back", "ledger.3", once, "back"), s.job("plain-back", "ledger.2"),
		s.job("vip-in-hub-again", "ledger.vip", once, "in-hub"), s.job("vip-back", "ledger.vip"))
	s.expectRuns("west", "east", "key", "plain", "plain-at-hub", "at-hub", "key-at-hub", "back", "key-back", "plain-back", "vip", "vip-at-hub", "vip-in-hub", "vip-back")
}

// After a move to a hub, the member's holder of a key that a user has created excludes the hub's Jobs.
func TestHub_MoveSharesOwnKey(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.in(all.Hub).CreateLock("ledger", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, AllowedNamespaces: []string{east.Name}}))
	s.oldLock(east, "ledger", v1alpha1.DistLockSpec{PerKey: true})
	s.oldLock(east, "ledger.vip", v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(3600))})
	s.moveToHub()

	s.in(east).CreateJob(fixture.Job(s.ns, "holder", "ledger.vip", work(s.dir, "holder")...))
	s.in(east).AwaitJob("holder", "started", runs)
	s.in(all.Hub).CreateJob(s.job("overlap", "ledger.vip", v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld))
	s.in(all.Hub).AwaitJob("overlap", "finished", fixture.Finished)
	finish(t, s.dir, "holder")
	s.run(all.Hub, s.job("next", "ledger.vip"))
	s.expectRuns("next")
}

// moveToHub moves ledger and ledger.vip from east to the hub, and returns what the commands print.
func (s site) moveToHub() string {
	s.Helper()
	return s.sh(east, s.commands(multiClusterPage, "key")+s.commands(multiClusterPage, "move")+s.commands(multiClusterPage, "attach"))
}
