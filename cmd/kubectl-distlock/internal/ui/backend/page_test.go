package backend

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// storedLocks are as a watch shows them. A third is held, and some Jobs wait for each tenth.
func storedLocks(n int) (locks, jobs []client.Object) {
	for i := range n {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: fmt.Sprintf("lock-%04d", i), UID: types.UID(fmt.Sprint(i))}}
		for k := range (i + 1) % 10 / 9 * (2 + i%7) {
			j := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: ptr.To(true)}, ObjectMeta: metav1.ObjectMeta{
				Namespace: "billing", Name: fmt.Sprintf("export-%d-%d", i, k), UID: types.UID(fmt.Sprint(i, k)),
				Labels: gated("", "").Labels, Annotations: map[string]string{v1alpha1.LockAnnotation: l.Name}, CreationTimestamp: metav1.NewTime(time.Now().Add(-time.Duration(i+k) * time.Minute)),
			}}
			l.Status.Waiting++
			jobs = append(jobs, j)
		}
		if l.Status.FencingToken = int64(4000 + i*31); i%3 == 0 {
			l.Status.Holders = []v1alpha1.Hold{{
				Owner: fmt.Sprintf("job/nightly-%d/x", i), Ref: protocol.JobRef(fmt.Sprintf("nightly-%d", i), "x"), Mode: v1alpha1.Exclusive,
				Permits: 1, FencingToken: l.Status.FencingToken, AcquireTime: metav1.NewMicroTime(time.Now().Add(-time.Duration(i*i) * time.Second)),
			}}
		}
		locks = append(locks, l)
	}
	return locks, jobs
}

// openBoard opens the page of a source that is not a cluster.
func openBoard(t *testing.T, in *browser.Browser, of ui.Source) *browser.Page {
	t.Helper()
	listener, err := loopback.Listen(t.Context(), 0)
	fixture.Must(t, err)
	go func() { _ = (&ui.Server{Source: of, Secret: "test"}).Serve(t.Context(), listener) }()
	return in.Open(t, "http://"+listener.Addr().String()+"/#secret=test")
}

// The page shows where it has searched, and that no controller is running.
func TestPage_SearchScopeAndNoController_Slow(t *testing.T) {
	b := storedBoard()
	waits := gated("billing", "nightly-1")
	waits.UID, waits.Spec.Suspend, waits.CreationTimestamp = "x", new(true), metav1.NewTime(time.Now().Add(-time.Hour))
	b.jobs.store(waits)
	b.locks.store(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}})
	chromium := browser.Start(t)
	p := openBoard(t, chromium, b)
	p.AwaitText(t, "The controller is not serving DistLock billing/ledger", "kubectl get pods")
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "nightly")
	p.AwaitText(t, "Found 1 request and 0 locks in namespace billing.", "is waiting at position 1 of 1; the lock is free; the controller is not serving this lock")
	p.Capture(t, "no-controller")
	p.Type(t, "-elsewhere")
	p.AwaitText(t, "No lock, holder, waiter or CronJob in namespace billing matches", "restart with -A", "For a deleted Job, see the timeline of its lock")
	p.Capture(t, "nothing-found")
	all := storedBoard()
	all.namespace = ""
	p = openBoard(t, chromium, all)
	p.AwaitText(t, "There are no locks in any namespace")
	p.Until(t, "!document.body.innerText.includes('with -A')")
}

// The locks are faked, because an API server would need minutes for so many.
func TestPage_FiveThousandChangingLocks_Slow(t *testing.T) {
	b := storedBoard()
	b.locks.replace(nil, time.Time{})
	p := openBoard(t, browser.Start(t), b)
	p.AwaitText(t, "Loading locks")
	for _, n := range []int{0, 10, 5000} {
		locks, jobs := storedLocks(n)
		b.jobs.store(jobs...)
		b.locks.store(locks...)
		p.Until(t, fmt.Sprintf("document.querySelector('#all').textContent.replace(',', '') === '%d'", n))
		p.Capture(t, fmt.Sprint(n))
	}
	go func() { // a thousand holders renew their leases each second
		locks, _ := storedLocks(5000)
		_ = wait.PollUntilContextCancel(t.Context(), time.Millisecond, true, func(context.Context) (bool, error) {
			b.locks.add(locks[rand.IntN(len(locks))])
			return false, nil
		})
	}()
	p.AwaitText(t, "1 to 100 of 5,000")
	p.Click(t, "nav a", 1)
	p.AwaitText(t, "101 to 200 of 5,000", "lock-1008") // every tenth lock is stuck, and those come first
	if top := p.Eval(t, "scrollY"); top != 0.0 {
		t.Errorf("the next page is shown from pixel %v", top)
	}
	begun := time.Now()
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "export-4998-1")
	p.AwaitText(t, "Job/export-4998-1", "is waiting at position", "and 0 locks in namespace billing.")
	t.Logf("a search took %s", time.Since(begun))
	p.Capture(t, "search")
}

// The overview starts with the stuck lock. A holder's text stays text, and only a web link is clickable.
func TestPage_StatesAndAttributions_Slow(t *testing.T) {
	held := func(name string, a v1alpha1.Attribution) *v1alpha1.DistLock {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name}}
		l.Status.Holders = []v1alpha1.Hold{{
			Owner: "claim/x", Ref: protocol.ClaimRef(name+"-x7k2pq9d", "x"), Mode: v1alpha1.Shared, Permits: 1, AcquireTime: metav1.NewMicroTime(time.Now().Add(-time.Hour)),
		}}
		l.Status.Attributions = []v1alpha1.HoldAttribution{{Owner: "claim/x", Attribution: a}}
		return l
	}
	staging := held("staging", v1alpha1.Attribution{
		User: "anna@example.com", DeclaredUser: "anna@laptop", Reason: "load test", Link: "https://example.com/tickets/42", EndTime: &metav1.Time{Time: time.Now().Add(time.Hour)},
	})
	builders, stuck := held("builders", v1alpha1.Attribution{Reason: "<b>bold</b>", Link: "javascript:alert(1)"}), held("warehouse", v1alpha1.Attribution{})
	builders.Spec.Capacity, stuck.Status.Holders[0].RevokeTime, stuck.Status.Waiting = new(int32(4)), &stuck.Status.Holders[0].AcquireTime, 1
	cooling, free := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "mail"}}, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}}
	cooling.Status.ClosedSeconds = 60
	waiter := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "next", CreationTimestamp: metav1.NewTime(time.Now().Add(-42 * time.Minute))},
		Spec:       v1alpha1.LockClaimSpec{LockName: "warehouse", LeaseDurationSeconds: new(int32(15))},
	}
	revoked := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "warehouse-x7k2pq9d", UID: "x"}}
	revoked.Spec.LockName = "warehouse"
	revoked.Status.FencingToken = 1
	staging.Status.Holders[0].LeaseDurationSeconds = new(int32(15)) // so these holds need no claim
	builders.Status.Holders[0].LeaseDurationSeconds = new(int32(15))
	b := storedBoard()
	b.claims.store(waiter, revoked)
	b.locks.store(staging, builders, stuck, cooling, free)
	p := openBoard(t, browser.Start(t), b)
	p.AwaitText(t, "anna@example.com, until ", ", load test", "<b>bold</b>", "javascript:alert(1)", "1/4 permits", "Cooldown", "Free", "42m")
	p.Until(t, "/^warehouse\\s+Stuck/.test(document.querySelector('.locks tbody tr').innerText)")
	p.Until(t, "[...document.querySelectorAll('.attribution a')].map((a) => a.href).join() === 'https://example.com/tickets/42'")
	p.Until(t, "[...document.querySelectorAll('.locks tbody tr')].map((r) => r.className).join() === 'held,held,held,free,free'")
	p.Until(t, "document.querySelector('#problems a').hash.includes('lock=warehouse')")
	p.Capture(t, "states")
}

// The page says what a revocation does, offers none for a pause, sets commands as code, and keeps its answers while it is stale.
func TestPage_SaysWhatWillHappen_Slow(t *testing.T) {
	b := eventfulBoard()
	p := openBoard(t, browser.Start(t), b)
	show := func(name, address string, texts ...string) {
		p.Eval(t, fmt.Sprintf("location.hash = %q", address))
		p.AwaitText(t, texts...)
		p.Capture(t, name)
	}
	p.AwaitText(t, "Live")
	show("overview", "", "Held back: Job/import", "Held back: Job/refund", "in 10h")
	show("search-reason", "search=wrong input", "It is held back by anna")
	show("search-slot", "search=pixel", "holds the lock with slot pixel")
	show("search-shared-lock", "search=database", "Job/billing/export")
	b.jobs.add(gated("billing", "warehouse-report"))
	show("search-lock", "search=warehouse", "Job/warehouse-report")
	p.Until(t, "document.querySelector('#list tbody a').textContent === 'warehouse'")
	show("last-runs", "search=cronjob/", "Its last run was skipped", "Its last run was Job/reminders-1")
	show("cooldown", "namespace=billing&lock=mail", "in cooldown for another 10h")
	show("held-back", "namespace=billing&lock=ledger&owner="+protocol.JobOwner("import", "import"), "To let it request its lock")
	p.Until(t, "[...document.querySelectorAll('code')].every((c) => c.textContent.includes('--context prod') && !c.textContent.includes('delete'))")
	show("pause", "namespace=billing&lock=backup", "backup --id restore")
	p.Until(t, "!document.querySelector('#details button')")
	show("several-pauses", "namespace=billing&lock=prod", `The lock is paused: "incident" (and 1 other pause)`, "prod --id snapshot", "prod --id incident")
	for lock, forecast := range map[string][]string{
		"devices": {"Job/smoke queues again"},
		"ledger":  {"Job/migrate fails, because", "DistLocks ledger, schema", "job/migrate --reason"},
		"staging": {"carla on staging, cdn?", "DistLocks staging, cdn", "at its end time"},
		"web":     {"DistLocks web, api"},
		"archive": {"keeps waiting", "DistLock archive now"},
	} {
		p.Eval(t, "location.hash = 'namespace=billing&lock="+lock+"'")
		p.Until(t, "document.title.startsWith('"+lock+"')")
		p.Click(t, "button[data-holder]", 1)
		p.AwaitText(t, forecast...)
		p.Capture(t, "forecast-"+lock)
	}
	const stuck = "the hold was revoked, and the Job has not been stopped"
	show("controller-down", "namespace=billing&lock=warehouse", "Held for", stuck)
	b.locks.fail(errors.New("connection refused"))
	p.AwaitText(t, "Not up to date", "These details are ")
	p.Until(t, "document.querySelector('#locks').textContent.includes('Stuck')") // a narrow window hides the list
	p.Until(t, fmt.Sprintf("['#problems', '#details'].every((part) => document.querySelector(part).textContent.includes(%q))", stuck))
	p.Capture(t, "stale")
}
