package show

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui/backend"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/internal/workload"
)

var agreementSeeds = flag.Uint64("agreement.seeds", 40, "how many states TestUI_AgreesWithCommands generates")

// In generated states, the page's data and the output of list, describe and timeline agree in state, numbers, blockers and
// problems. Both are true if the viewer may read everything, and neither takes what it can't read for deleted.
func TestUI_AgreesWithCommands(t *testing.T) {
	covered := sets.New[string]()
	for seed := range *agreementSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				s := generateState(seed)
				covered = covered.Union(s.features)
				for _, namespace := range []string{hostNamespace, guestNamespace, ""} {
					newViewer(t, s, namespace).compare(t)
				}
			})
		})
	}
	if missing := sets.New(stateFeatures...).Difference(covered); len(missing) > 0 && !strings.Contains(flag.Lookup("test.run").Value.String(), "/") {
		t.Errorf("no state has %q", sets.List(missing))
	}
}

// viewer has the page of a namespace open, or of all, and runs commands with the same permissions.
type viewer struct {
	*generatedState
	namespace string
	page      *backend.Backend
}

// timeToNotice is how long the page can take to notice an orphan. Its Jobs and claims must be confirmed for a late enough time.
const timeToNotice = diagnosis.ReleaseTime + 34*time.Second

// newViewer returns once the page has had the time to notice an orphan.
func newViewer(t *testing.T, s *generatedState, namespace string) viewer {
	v := viewer{generatedState: s, namespace: namespace, page: backend.New(t.Context(), s.storedCluster, nil, "", namespace)}
	retry.Sleep(t.Context(), timeToNotice)
	return v
}

func (v viewer) compare(t *testing.T) {
	t.Logf("namespace %q, features %q, denied %v", v.namespace, sets.List(v.features), v.denied)
	v.compareList(t)
	for _, row := range v.page.View(ui.Query{}).Locks {
		v.compareLock(t, row)
	}
	for _, o := range v.objects {
		isWorkload := kindOf(o) == "Job" || kindOf(o) == "CronJob"
		isLikeOthers := regexp.MustCompile(`waiter([2-9]|1[0-5])$`).MatchString(o.GetName())
		if isWorkload && !isLikeOthers && (v.namespace != guestNamespace || o.GetNamespace() == guestNamespace) {
			v.compareWorkload(t, o)
		}
	}
}

// result is the exit code and output of a subcommand.
type result struct {
	out, err string
	code     int
}

func (r result) expectSuccess(t *testing.T) result {
	t.Helper()
	if r.code != 0 {
		t.Fatalf("exit code %d; output:\n%s\nerror:\n%s", r.code, r.out, r.err)
	}
	return r
}

// run returns the output of a subcommand, and its messages including any error.
func (v viewer) run(t *testing.T, namespace string, subcommand func(context.Context, *cli.Cluster, []string) error, args ...string) result {
	var out, messages bytes.Buffer
	c := &cli.Cluster{Plugin: cli.New(genericiooptions.IOStreams{Out: &out, ErrOut: &messages}, ""), WithWatch: v.storedCluster, Namespace: namespace}
	code := 0
	if err := subcommand(t.Context(), c, args); err != nil {
		c.Report(err)
		code = cli.ExitCode(err)
	}
	return result{out: out.String(), err: messages.String(), code: code}
}

func (v viewer) describe(t *testing.T, namespace, argument string) result {
	return v.run(t, namespace, (&describeOptions{PrintFlags: genericclioptions.NewPrintFlags("")}).run, argument)
}

// readsAll reports whether the viewer has all permissions.
func (v viewer) readsAll() bool { return len(v.denied) == 0 }

// listsLess reports whether a list of all namespaces lacks objects that the viewer may read in one.
func (v viewer) listsLess() bool { return v.namespace == "" && !v.readsAll() }

// keepOpen shows a pane for long enough to notice an orphan that the page's list does not have.
func (v viewer) keepOpen(t *testing.T, lock types.NamespacedName, owner string) {
	isInList := v.readsAll() && (v.namespace == "" || v.namespace == lock.Namespace)
	if isInList || !v.features.HasAny("deleted holder", "deleted waiter") {
		return
	}
	for range timeToNotice/(4*time.Second) + 1 {
		_, _ = v.page.Details(t.Context(), lock.Namespace, lock.Name, owner) // a later call checks the result
		retry.Sleep(t.Context(), 4*time.Second)
	}
}

// expectIn checks that the output of a command has a text, apart from white space.
func expectIn(t *testing.T, output, text string) {
	t.Helper()
	if !strings.Contains(unwrap(output), unwrap(text)) {
		t.Errorf("want %q in:\n%s", text, output)
	}
}

var columnGap = regexp.MustCompile(` {3,}`)

func (v viewer) list(t *testing.T) result {
	o := &listOptions{}
	o.Add(&cobra.Command{})
	o.AllNamespaces = v.namespace == ""
	return v.run(t, cmp.Or(v.namespace, "default"), o.run).expectSuccess(t)
}

func (v viewer) compareList(t *testing.T) {
	listed := v.list(t)
	view := v.page.View(ui.Query{})
	if !view.Freshness.IsCurrent() {
		t.Fatalf("the page is not current: %+v", view.Freshness)
	}
	var printed, shown []string
	for line := range strings.Lines(listed.out) {
		cells := columnGap.Split(line, -1)
		if v.namespace == "" {
			cells = cells[1:]
		}
		if cells[0] != "NAME" {
			holder := strings.TrimSuffix(cells[2], cli.None+" (paused)")
			printed = append(printed, fmt.Sprintln(cells[0], cells[1], cmp.Or(holder, cli.None), cells[3], cells[7], cells[8]))
		}
	}
	for _, row := range view.Locks {
		longestWait := cli.None
		if row.WaitingSince != nil {
			longestWait = inspect.Age(*row.WaitingSince)
		}
		shown = append(shown, fmt.Sprintln(row.Name, row.State, cmp.Or(row.Holder, cli.None), row.Token, row.Waiting, longestWait))
	}
	slices.Sort(printed)
	slices.Sort(shown)
	if !slices.Equal(printed, shown) {
		t.Errorf("list prints\n%sand the page shows\n%s", printed, shown)
	}
	for _, p := range view.Problems {
		expectIn(t, listed.err, p.Text)
	}
	if warnings := strings.Count(listed.err, "Warning:"); warnings != len(view.Problems)+view.MoreProblems {
		t.Errorf("list prints\n%sand the page shows %+v", listed.err, view.Problems)
	}
	if omitted := strings.Count(listed.err, " omitted: "); omitted != len(view.Missing) {
		t.Errorf("list prints\n%sand the page lacks %q", listed.err, view.Missing)
	}
}

func (v viewer) compareLock(t *testing.T, row ui.Lock) {
	v.keepOpen(t, types.NamespacedName{Namespace: row.Namespace, Name: row.Name}, "")
	described := v.describe(t, row.Namespace, row.Name).expectSuccess(t).out
	d, err := v.page.Details(t.Context(), row.Namespace, row.Name, "")
	fixture.Must(t, err)
	for _, p := range d.Problems {
		expectIn(t, described, "Warning: "+p.Message)
	}
	if strings.Count(described, "Warning:") != len(d.Problems) {
		t.Errorf("describe prints\n%sand the page shows %+v", described, d.Problems)
	}
	for _, h := range d.Holders {
		expectIn(t, described, h.Person+" "+h.Mode+" "+h.Token)
	}
	positions := 0
	for _, w := range d.Queue {
		name, _, _ := strings.Cut(w.Name, ",")
		expectIn(t, described, cmp.Or(w.Place, "-")+" "+name+" "+w.Mode)
		expectIn(t, described, w.Note)
		if w.Place != "" {
			positions++
		}
	}
	if len(d.Queue) > 0 {
		expectIn(t, described, "Queue: "+d.QueueTitle)
	}
	agrees := strings.HasPrefix(d.QueueTitle, fmt.Sprint(row.Waiting, " waiting")) && positions <= row.Waiting
	if !agrees && !v.listsLess() {
		t.Errorf("the row of %s has %d waiters, and its pane has %q with %d positions", row.Name, row.Waiting, d.QueueTitle, positions)
	}
	if d.AllBusyKeys > 0 {
		expectIn(t, described, fmt.Sprint("Busy Keys: ", d.AllBusyKeys))
		expectIn(t, row.Holder, fmt.Sprint(d.AllBusyKeys, " busy key"))
	}
	v.checkTruth(t, row, d)
}

// checkTruth compares a lock's row and pane with the generated state.
func (v viewer) checkTruth(t *testing.T, row ui.Lock, d *ui.Details) {
	truth := v.locks[slices.IndexFunc(v.locks, func(l *generatedLock) bool { return l.Name == row.Name })]
	isStuck := slices.ContainsFunc(d.Problems, func(p ui.Finding) bool {
		return p.Reason == diagnosis.HolderStuck || p.Reason == diagnosis.ControllerStalled
	})
	isFalseAlarm := (isStuck || row.State == diagnosis.Stuck) && truth.state != diagnosis.Stuck
	if isFalseAlarm || row.State == diagnosis.Free && truth.state != diagnosis.Free {
		t.Errorf("%s is %s, but the page shows %s with %+v", row.Name, truth.state, row.State, d.Problems)
	}
	if v.readsAll() && (row.State != truth.state || isStuck != (truth.state == diagnosis.Stuck) || row.Waiting != truth.waiting) {
		t.Errorf("%s is %s with %d waiters, but the page shows %+v with %+v", row.Name, truth.state, truth.waiting, row, d.Problems)
	}
}

func (v viewer) compareWorkload(t *testing.T, o client.Object) {
	var answers []string
	for _, lock := range workload.LocksNamedBy(o) {
		d, err := v.page.Details(t.Context(), lock.Namespace, lock.Name, inspect.OwnerOf(o))
		if err != nil && !v.readsAll() { // neither it nor its lock was found
			continue
		}
		fixture.Must(t, err)
		// A request that its lock does not allow is in neither the page of that lock's namespace, nor in its search.
		isForeign := v.namespace == hostNamespace && strings.HasSuffix(o.GetName(), "-refused")
		if strings.Contains(d.Answer, "was deleted") && !isForeign {
			t.Errorf("%s exists, but the page says: %s", o.GetName(), d.Answer)
		}
		if d.Workload == nil && v.readsAll() && !isForeign {
			t.Errorf("the page does not describe %s", o.GetName())
		}
		if d.Workload != nil {
			answers = append(answers, d.Answer)
		}
	}
	if len(answers) == 0 {
		return
	}
	if len(slices.Compact(slices.Clone(answers))) > 1 {
		t.Errorf("the answer for %s depends on the selected lock: %q", o.GetName(), answers)
	}
	v.compareState(t, o)
	v.comparePast(t, o)
}

// pane finds a Job or CronJob by NAMESPACE/NAME, and opens it.
func (v viewer) pane(t *testing.T, o client.Object) (ui.Request, *ui.Details) {
	found := v.page.View(ui.Query{Search: o.GetNamespace() + "/" + o.GetName()}).Requests
	i := slices.IndexFunc(found, func(r ui.Request) bool { return r.Owner == inspect.OwnerOf(o) })
	lock := workload.LocksNamedBy(o)[0]
	result := ui.Request{Namespace: lock.Namespace, Lock: lock.Name, Owner: inspect.OwnerOf(o)}
	if !v.listsLess() {
		if i < 0 {
			t.Fatalf("the search for %s finds %+v", o.GetName(), found)
		}
		result = found[i]
	}
	d, err := v.page.Details(t.Context(), result.Namespace, result.Lock, result.Owner)
	fixture.Must(t, err)
	return result, d
}

func argumentFor(o client.Object) string { return kindOf(o) + "/" + o.GetName() }

var positionInSearch = regexp.MustCompile(`position (\d+ of \d+)`)

func (v viewer) compareState(t *testing.T, o client.Object) {
	v.keepOpen(t, workload.LocksNamedBy(o)[0], inspect.OwnerOf(o))
	described := v.describe(t, o.GetNamespace(), argumentFor(o)).expectSuccess(t).out
	result, d := v.pane(t, o)
	for _, f := range d.Workload.Fields {
		value, _, _ := strings.Cut(f.Value, ". ") // advice has its own lines
		expectIn(t, described, f.Name+": "+value)
	}
	if position := positionInSearch.FindStringSubmatch(result.State); position != nil {
		expectIn(t, described, "Position: "+position[1])
	}
	inPane := 0
	for _, p := range d.Problems { // it also has those of other requests
		if strings.Contains(unwrap(described), "Warning: "+p.Message) {
			inPane++
		}
	}
	if inPane != strings.Count(described, "Warning:") {
		t.Errorf("describe prints\n%sand the page shows %+v", described, d.Problems)
	}
}

var lockOfAnswer = regexp.MustCompile(`^DistLock \S+: `)

func (v viewer) comparePast(t *testing.T, o client.Object) {
	printed := v.run(t, o.GetNamespace(), (&timelineOptions{output: "text"}).run, argumentFor(o))
	_, d := v.pane(t, o)
	if job, isJob := o.(*batchv1.Job); isJob && workload.IsHeldBack(job) {
		expectIn(t, printed.out, d.Workload.Fields[2].Value)
		return
	}
	lines := strings.Split(d.Answer, "\n")
	if len(lines) != len(workload.LocksNamedBy(o)) || d.Answer == "" {
		t.Errorf("timeline prints\n%s%sand the page says %q", printed.out, printed.err, d.Answer)
	}
	for _, line := range lines {
		for sentence := range strings.SplitSeq(lockOfAnswer.ReplaceAllString(line, ""), ". ") {
			expectIn(t, printed.out+printed.err, sentence)
		}
	}
	blocker := v.blockers[o.GetName()]
	switch {
	case blocker != "" && v.readsAll():
		expectIn(t, d.Answer, blocker)
	case !v.allows("LockHistory", hostNamespace) && strings.Contains(d.Answer, "No holder or other cause is recorded"):
		t.Errorf("without the history, the page says: %s", d.Answer)
	}
}

// A viewer who cannot see the controller's Lease learns from list, as from describe and the page, that a holder's Job is gone,
// and when that means that the controller has stopped. A viewer who cannot read Jobs is told no such thing.
func TestUI_DeletedHolderWithinGracePeriod(t *testing.T) {
	const outlook = "the Job was deleted, but a pod might still be created for up to a minute; if the hold lasts longer, the controller is not serving the lock"
	virtualtime.Run(t, func(t *testing.T) {
		s := emptyState(0)
		s.remove(s.holdByJob(s.newLock("ledger"), hostNamespace))
		v := newViewer(t, s, hostNamespace)
		v.compare(t)
		listed := v.list(t)
		expectIn(t, listed.out, "Held Job/ledger-holder (Job is gone)")
		expectIn(t, listed.err, "DistLock host/ledger is held by Job/ledger-holder: "+outlook)
		expectIn(t, v.describe(t, hostNamespace, "ledger").out, outlook)
	})
	virtualtime.Run(t, func(t *testing.T) {
		s := emptyState(0)
		s.holdByJob(s.newLock("ledger"), hostNamespace)
		s.denied = []permission{{kind: "Job", namespace: hostNamespace}}
		listed := newViewer(t, s, hostNamespace).list(t)
		if strings.Contains(listed.out, "gone") || strings.Contains(listed.err, "deleted") {
			t.Errorf("without the Jobs, list prints\n%s%s", listed.out, listed.err)
		}
	})
}

// Without the controller's Lease, the page still notices that a deleted Job has kept its lock for too long, and no sooner.
func TestUI_DeletedHolderOutlastsGracePeriod(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s := emptyState(0)
		s.remove(s.holdByJob(s.newLock("ledger"), hostNamespace))
		page := backend.New(t.Context(), s.storedCluster, nil, "", hostNamespace)
		retry.Sleep(t.Context(), time.Minute)
		if view := page.View(ui.Query{}); view.Locks[0].State != diagnosis.Held || len(view.Problems) > 0 {
			t.Errorf("within the grace period, the page shows %+v", view)
		}
		retry.Sleep(t.Context(), timeToNotice)
		d, err := page.Details(t.Context(), hostNamespace, "ledger", "")
		fixture.Must(t, err)
		const want = "The controller is not serving DistLock host/ledger: Job/ledger-holder still holds it, but its Job is gone"
		expectIn(t, fmt.Sprint(page.View(ui.Query{}).Problems), want)
		expectIn(t, fmt.Sprint(d.Problems), want)
		if advice := fmt.Sprint(d.Problems, d.Holders[0].Outlook); strings.Contains(advice, "kubectl delete") || strings.Contains(advice, "might still") {
			t.Errorf("the page says: %s", advice)
		}
	})
}
