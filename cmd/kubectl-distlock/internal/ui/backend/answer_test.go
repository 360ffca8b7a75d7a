package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// eventfulCluster has what the eventfulBoard reads without a watch, and lets its user revoke.
type eventfulCluster struct {
	emptyCluster
	board   *Backend
	history v1alpha1.LockHistory
	// outage, unless it is nil, fails every list.
	outage error
	// revoked has the locks whose status was updated.
	revoked []string
}

func (c *eventfulCluster) Status() client.SubResourceWriter { return statusRecorder{cluster: c} }

type statusRecorder struct {
	client.SubResourceWriter
	cluster *eventfulCluster
}

func (r statusRecorder) Update(_ context.Context, l client.Object, _ ...client.SubResourceUpdateOption) error {
	r.cluster.revoked = append(r.cluster.revoked, l.GetName())
	r.cluster.board.locks.add(l)
	return nil
}

func (c *eventfulCluster) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if h, is := into.(*v1alpha1.LockHistory); is && key.Name == c.history.Name {
		*h = c.history
		return nil
	}
	for _, w := range []*watched{c.board.locks, c.board.jobs, c.board.claims} {
		for _, o := range w.list() {
			if o.GetName() == key.Name && reflect.TypeOf(o) == reflect.TypeOf(into) {
				reflect.ValueOf(into).Elem().Set(reflect.ValueOf(o).Elem())
				return nil
			}
		}
	}
	return c.emptyCluster.Get(ctx, key, into)
}

func (c *eventfulCluster) List(_ context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if pods, is := list.(*corev1.PodList); is {
		for _, o := range c.board.pods.list() {
			if (&client.ListOptions{}).ApplyOptions(opts).LabelSelector.Matches(labels.Set(o.GetLabels())) {
				pods.Items = append(pods.Items, *o.(*corev1.Pod))
			}
		}
	}
	return c.outage
}

func (*eventfulCluster) Create(_ context.Context, o client.Object, _ ...client.CreateOption) error {
	o.(*authorizationv1.SelfSubjectAccessReview).Status.Allowed = true
	return nil
}

// eventfulBoard has a lock in each state that the page must explain. Its commands need --context prod.
func eventfulBoard() *Backend {
	b, ago := storedBoard(), metav1.NewTime(time.Now().Add(-4*time.Minute).Truncate(time.Minute))
	plugin := cli.New(genericiooptions.IOStreams{}, "")
	plugin.KubectlFlags.Context = new("prod")
	b.Qualify = plugin.Qualify
	lock := func(name string) *v1alpha1.DistLock {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name, UID: types.UID(name), ResourceVersion: "1", CreationTimestamp: ago}}
		b.locks.add(l)
		return l
	}
	job := func(name, locks string) *batchv1.Job {
		j := gated("billing", name)
		j.UID, j.CreationTimestamp, j.Annotations[v1alpha1.LockAnnotation] = types.UID(name), metav1.Now(), locks
		j.Spec = batchv1.JobSpec{Suspend: new(true), Completions: new(int32(1))}
		b.jobs.add(j)
		return j
	}
	hold := func(l *v1alpha1.DistLock, owner string, ref *v1alpha1.ObjectRef) {
		l.Status.FencingToken = 7
		l.Status.Holders = []v1alpha1.Hold{{Owner: owner, Ref: ref, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 7, AcquireTime: metav1.NewMicroTime(ago.Time)}}
	}
	run := func(j *batchv1.Job, locks ...*v1alpha1.DistLock) {
		j.CreationTimestamp, j.Spec.Suspend, j.Spec.Template.Annotations = ago, new(false), map[string]string{v1alpha1.TokenAnnotation: "7"}
		j.Status = batchv1.JobStatus{StartTime: &ago, Active: 1, Ready: new(int32(1))}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: j.Name + "-x7k2p", Labels: map[string]string{batchv1.ControllerUidLabel: j.Name}}}
		pod.OwnerReferences, pod.Status.Phase = []metav1.OwnerReference{{UID: j.UID, Controller: new(true)}}, corev1.PodRunning
		b.pods.add(pod)
		for _, l := range locks {
			hold(l, protocol.JobOwner(j.Name, j.UID), protocol.JobRequest(l.Spec, j).Ref)
		}
	}

	migrate := job("migrate", "ledger,schema")
	migrate.Spec.BackoffLimit = new(int32(0))
	run(migrate, lock("ledger"), lock("schema"))
	devices := lock("devices")
	devices.Spec.Slots = []string{"pixel", "iphone"}
	run(job("smoke", "devices"), devices)
	devices.Status.Slots = []v1alpha1.HeldSlot{{Name: "pixel", Owner: devices.Status.Holders[0].Owner}}
	warehouse := lock("warehouse")
	run(job("load", "warehouse"), warehouse)
	warehouse.Status.Holders[0].RevokeTime = new(metav1.NewMicroTime(ago.Add(time.Minute)))

	lock("orders").Spec.PerKey = true
	job("import", "ledger").Annotations[v1alpha1.RejectedAnnotation] = v1alpha1.HeldBackPrefix + "anna: wrong input: kubectl delete ns billing"
	job("refund", "orders.4711").Annotations[v1alpha1.RejectedAnnotation] = v1alpha1.HeldBackPrefix + "ben: disputed"
	job("export", "platform/database")

	pause := protocol.PauseClaim(types.NamespacedName{Namespace: "billing", Name: "backup"}, "restore", "data corrupt")
	pause.UID, pause.CreationTimestamp, pause.Status.FencingToken = "pause", ago, 7
	b.claims.add(pause)
	hold(lock("backup"), protocol.ClaimOwner(pause.UID), protocol.ClaimRef(pause.Name, pause.UID))

	claim := func(c *v1alpha1.LockClaim, locks ...*v1alpha1.DistLock) {
		c.Namespace, c.UID, c.CreationTimestamp = "billing", types.UID(c.Name), ago
		b.claims.add(c)
		for _, l := range locks {
			hold(l, protocol.ClaimOwner(c.UID), protocol.ClaimRequest(l.Spec, c).Ref)
			l.Status.Holders[0].LeaseDurationSeconds = c.Spec.LeaseDurationSeconds
		}
	}
	granted := v1alpha1.LockClaimStatus{FencingToken: 7, GrantTime: &ago}
	claim(&v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "demo", Annotations: map[string]string{v1alpha1.UserAnnotation: "carla", v1alpha1.ReasonAnnotation: "demo"}},
		Spec:       v1alpha1.LockClaimSpec{LockName: "staging,cdn", HoldSeconds: new(int32(7200))}, Status: granted,
	}, lock("staging"), lock("cdn"))
	claim(&v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "deploy"}, Spec: v1alpha1.LockClaimSpec{LockName: "api,web", LeaseDurationSeconds: new(int32(3600))}, Status: granted,
	}, lock("api"), lock("web"))
	archive, collecting := lock("archive"), job("compact", "archive,web")
	hold(archive, protocol.JobOwner(collecting.Name, collecting.UID), protocol.JobRequest(archive.Spec, collecting).Ref)

	prod := lock("prod")
	timed, open := protocol.PauseClaim(client.ObjectKeyFromObject(prod), "snapshot", "snapshot"), protocol.PauseClaim(client.ObjectKeyFromObject(prod), "incident", "incident")
	lockclaim.SetPauseEnd(timed, time.Now().Add(30*time.Minute))
	timed.Status.FencingToken = 7
	claim(timed, prod)
	lockclaim.SetCondition(open, metav1.ConditionFalse, v1alpha1.ReasonWaiting, "")
	claim(open)
	prod.Status.Queue = []v1alpha1.Waiter{protocol.ClaimWaiter(prod.Spec, open), protocol.JobRequest(prod.Spec, job("release", "prod")).Waiter}

	mail := lock("mail")
	mail.Spec.MinHoldSeconds = 24 * 3600
	mail.Status = v1alpha1.DistLockStatus{FencingToken: 7, ClosedSeconds: 24 * 3600, TokenTimes: []v1alpha1.TokenTime{{FencingToken: 7, Time: metav1.NewTime(time.Now().Add(-13*time.Hour - time.Minute))}}}
	for _, name := range []string{"digest", "reminders"} {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name, UID: types.UID(name), Annotations: map[string]string{v1alpha1.LockAnnotation: "mail"}}}
		cron.Spec.Schedule, cron.Status.LastScheduleTime = "*/10 * * * *", &ago
		b.cronJobs.add(cron)
	}
	failed := job("reminders-1", "mail")
	failed.OwnerReferences = []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "CronJob", Name: "reminders", UID: "reminders", Controller: new(true)}}
	failed.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: "BackoffLimitExceeded", LastTransitionTime: ago}}
	failed.Annotations[batchv1.CronJobScheduledTimestampAnnotation] = ago.Format(time.RFC3339)
	rerun := job("reminders-rerun", "mail")
	rerun.OwnerReferences = failed.OwnerReferences
	rerun.CreationTimestamp = metav1.Now()
	rerun.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue, LastTransitionTime: ago}}
	request.MarkRerun(&rerun.ObjectMeta, ago.Add(-time.Hour))
	b.client = &eventfulCluster{board: b, history: v1alpha1.LockHistory{
		ObjectMeta: metav1.ObjectMeta{Name: "mail", OwnerReferences: []metav1.OwnerReference{{UID: "mail"}}},
		Runs:       []v1alpha1.PastRuns{{CronJob: "digest", Outcome: v1alpha1.OutcomeSkipped, Reason: string(diagnosis.CauseCooldown), Runs: 1, First: ago, Last: ago}},
	}}
	return b
}

func rowOf(t *testing.T, v ui.View, lock string) ui.Lock {
	t.Helper()
	i := slices.IndexFunc(v.Locks, func(l ui.Lock) bool { return l.Name == lock })
	if i < 0 {
		t.Fatalf("the view lacks %s: %+v", lock, v.Locks)
	}
	return v.Locks[i]
}

// Stale data does not make a stuck lock look healthy, and its answer does not count as current.
func TestAnswer_KeptWhileStale(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	before := b.View(ui.Query{})
	b.pods.fail(errors.New("refused")) // an outage reaches the kinds one after another
	b.View(ui.Query{})
	b.locks.fail(errors.New("refused"))
	v := b.View(ui.Query{})
	if !slices.Equal(v.Problems, before.Problems) || rowOf(t, v, "warehouse").State != diagnosis.Stuck {
		t.Errorf("the view has %+v and %+v, want the problems %+v", v.Locks, v.Problems, before.Problems)
	}
	if f := v.Freshness; f.IsCurrent() || f.Failure == nil || !f.Confirmed.Equal(before.Freshness.Confirmed) {
		t.Errorf("its freshness is %+v", f)
	}
}

// While only lists update the Jobs, as behind a buffering proxy, a step that they do not show yet is not called overdue.
func TestAnswer_LaggingJobsAreNotOverdue(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	for _, l := range b.locks.list() {
		if l.GetName() == "warehouse" {
			l.(*v1alpha1.DistLock).Status.Holders[0].RevokeTime = new(metav1.NewMicroTime(time.Now().Add(-25 * time.Second)))
		}
	}
	listed := time.Now().Add(-28 * time.Second)
	b.jobs.period = slowPeriod
	b.jobs.replace(b.jobs.list(), listed)
	if v := b.View(ui.Query{}); !v.Freshness.IsCurrent() || rowOf(t, v, "warehouse").State == diagnosis.Stuck {
		t.Errorf("with lagging Jobs, the view has %+v and %+v", v.Freshness, v.Problems)
	}
	b.jobs.confirm(listed)
	if state := rowOf(t, b.View(ui.Query{}), "warehouse").State; state != diagnosis.Stuck {
		t.Errorf("with a working watch, the lock is %s", state)
	}
}

// A row shows the held-back Jobs of its lock and of its missing keys, and what remains of a cooldown.
func TestAnswer_Rows(t *testing.T) {
	t.Parallel()
	v := eventfulBoard().View(ui.Query{})
	got := fmt.Sprintf("%s; %s; %s", rowOf(t, v, "ledger").HeldBack, rowOf(t, v, "orders").HeldBack, rowOf(t, v, "mail").Ends)
	if want := "Job/import; Job/refund; in 10h"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The search finds what the page shows. A CronJob's row has the outcome of its last scheduled run, whatever a later rerun has done.
func TestAnswer_Search(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	for search, want := range map[string]string{
		"wrong input":       "Job/import It is held back by anna",
		"BEN":               "Job/refund It is held back by ben",
		"refund":            "lock orders",
		"pixel":             "Job/smoke holds the lock with slot pixel",
		"iphone":            "lock devices",
		"database":          "Job/billing/export",
		"platform/database": "Job/billing/export",
		"stuck":             "lock warehouse",
		"digest":            "No run is waiting or running. Its last run was skipped while the lock was in cooldown",
		"cronjob/reminders": "No run is waiting or running. Its last run was Job/reminders-1: Failed",
	} {
		v, found := b.View(ui.Query{Search: search}), ""
		for _, l := range v.Locks {
			found += "lock " + l.Name + "\n"
		}
		for _, r := range v.Requests {
			found += r.Name + " " + r.State + "\n"
		}
		if !strings.Contains(found, want) || len(v.Locks) > 1 {
			t.Errorf("searching for %q finds:\n%swant %q", search, found, want)
		}
	}
}

// If the Job of a CronJob's last run is gone, its pane gives the same reason as its row.
func TestAnswer_PaneHasDeletedLastRun(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	row := b.View(ui.Query{Search: "cronjob/digest"}).Requests[0]
	d, err := b.Details(t.Context(), "billing", "mail", row.Owner)
	fixture.Must(t, err)
	if !strings.Contains(row.State, "in cooldown") || !slices.Contains(d.Workload.Fields, inspect.Setting{Name: "Status", Value: row.State}) {
		t.Errorf("the row says %q, and the pane %+v", row.State, d.Workload.Fields)
	}
}

// Each command acts on the page's cluster. A user's text is never one.
func TestAnswer_Commands(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	shown := []any{b.View(ui.Query{}), b.View(ui.Query{Search: "job/"})}
	for lock, owner := range map[string]string{"ledger": protocol.JobOwner("import", "import"), "backup": "", "warehouse": ""} {
		d, err := b.Details(t.Context(), "billing", lock, owner)
		fixture.Must(t, err)
		shown = append(shown, d)
	}
	encoded, err := json.Marshal(shown)
	fixture.Must(t, err)
	text := strings.ReplaceAll(string(encoded), "wrong input: kubectl delete ns billing", "")
	for _, command := range regexp.MustCompile(`.{10}kubectl [^"]*`).FindAllString(text, -1) {
		if !strings.Contains(command, `":"kubectl `) || !strings.Contains(command, "--context prod") {
			t.Errorf("a command is not set apart, or lacks the context: %s", command)
		}
	}
	for _, want := range []string{"resume --context prod -n billing job/import", "resume --context prod -n billing backup --id restore", "pause --context prod -n billing job/migrate"} {
		if !strings.Contains(text, want) {
			t.Errorf("no command has %q", want)
		}
	}
}

// An outage keeps the latest answer, even if that was made while only the pods were missing.
func TestAnswer_NeverOlder(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	b.View(ui.Query{})
	b.pods.fail(errors.New("refused"))
	b.locks.add(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "devices", ResourceVersion: "2"}})
	b.View(ui.Query{})
	b.locks.fail(errors.New("refused"))
	if row := rowOf(t, b.View(ui.Query{}), "devices"); row.State != diagnosis.Free {
		t.Errorf("the released lock is shown as %+v", row)
	}
}

// The lock with the searched name precedes those that only contain it, even if they have a problem.
func TestAnswer_SearchForLockName(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	b.locks.add(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ware"}})
	for search, want := range map[string]string{"ware": "ware", "Billing/ware": "ware", "war": "warehouse"} {
		v := b.View(ui.Query{Search: search})
		if len(v.Locks) != 2 || v.Locks[0].Name != want || v.NamesLock != (want == "ware") {
			t.Errorf("searching for %q finds %+v, and names a lock: %t", search, v.Locks, v.NamesLock)
		}
	}
}

// The row, the headline and a waiter all name the pause that ends last. The row has an end only if every pause has a final one.
func TestAnswer_SeveralPauses(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	expect := func(holder, state, ends string) {
		t.Helper()
		d, err := b.Details(t.Context(), "billing", "prod", protocol.JobOwner("release", "release"))
		fixture.Must(t, err)
		row, waiter := rowOf(t, b.View(ui.Query{}), "prod"), b.View(ui.Query{Search: "job/release"}).Requests[0]
		if !strings.HasSuffix(row.Holder, holder) || row.Ends != ends {
			t.Errorf("the row has %q and ends %q, want %q and %q", row.Holder, row.Ends, holder, ends)
		}
		for _, text := range []string{d.State, waiter.State, fmt.Sprint(d.Workload.Fields)} {
			if !strings.Contains(text, state) {
				t.Errorf("want %q in: %s", state, text)
			}
		}
	}
	expect("incident (paused, and 1 other pause)", `paused: "incident" (and 1 other pause)`, "")

	end := time.Now().Add(10*time.Hour + 30*time.Minute)
	open := &v1alpha1.LockClaim{}
	fixture.Must(t, b.client.Get(t.Context(), client.ObjectKey{Name: protocol.PauseName("prod", "incident")}, open))
	lockclaim.SetPauseEnd(open, end)
	expect("incident (paused, and 1 other pause)", "paused until "+diagnosis.TimeText(end)+`: "incident" (and 1 other pause)`, "in 10h")

	// A provisional end can move beyond the other pause's.
	earliest := time.Now().Add(time.Minute)
	lockclaim.SetPauseEnd(open, earliest)
	open.Annotations[v1alpha1.PauseProvisionalAnnotation] = "true"
	expect("incident (paused, and 1 other pause)", "paused until "+diagnosis.TimeText(earliest)+` at the earliest: "incident"`, "")
}

// A lock with several holders ends with the last of them, and has no end if one of them has none.
func TestAnswer_EndOfSeveralHolders(t *testing.T) {
	t.Parallel()
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "builders"}}
	b := storedBoard()
	b.locks.store(l)
	for i, c := range []struct {
		hours int
		want  string
	}{{hours: 10, want: "in 10h"}, {hours: 20, want: "in 20h"}, {hours: 15, want: "in 20h"}, {}} {
		owner := fmt.Sprint("holder-", i)
		l.Status.Holders = append(l.Status.Holders, v1alpha1.Hold{Owner: owner, LeaseDurationSeconds: new(int32(15))})
		if c.hours > 0 {
			end := metav1.NewTime(time.Now().Add(time.Duration(c.hours)*time.Hour + 30*time.Minute))
			l.Status.Attributions = append(l.Status.Attributions, v1alpha1.HoldAttribution{Owner: owner, Attribution: v1alpha1.Attribution{EndTime: &end}})
		}
		if got := rowOf(t, b.View(ui.Query{}), "builders").Ends; got != c.want {
			t.Errorf("with %d holders, it ends %q, want %q", i+1, got, c.want)
		}
	}
}

// The row of a finished Job says that it was held back, and only if it was.
func TestAnswer_JobThatWasHeldBack(t *testing.T) {
	t.Parallel()
	created, resumed := time.Now().Add(-time.Hour).Truncate(time.Second), time.Now().Add(-time.Minute).Truncate(time.Second)
	for want, c := range map[string]struct{ resumed, started time.Time }{
		"has finished; it did not wait":                                   {started: created},
		"has finished; it was held back, and started when it was resumed": {resumed: resumed, started: resumed},
		"has finished; it was held back, and then waited 20s":             {resumed: resumed, started: resumed.Add(20 * time.Second)},
	} {
		j := gated("billing", "import")
		j.CreationTimestamp = metav1.NewTime(created)
		j.Status = batchv1.JobStatus{StartTime: &metav1.Time{Time: c.started}, Succeeded: 1, Conditions: []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}}
		if !c.resumed.IsZero() {
			j.Annotations[v1alpha1.ResumedAtAnnotation] = c.resumed.UTC().Format(metav1.RFC3339Micro)
			j.Annotations[v1alpha1.QueuedAtAnnotation] = j.Annotations[v1alpha1.ResumedAtAnnotation]
		}
		b := storedBoard()
		b.jobs.store(j)
		if got := b.View(ui.Query{Search: "import"}).Requests[0].State; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
