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

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/loopback"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/ui"
)

// storedLocks are as a watch shows them. A third is held, and some Jobs wait for each tenth.
func storedLocks(n int) (locks, jobs []any) {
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
	fixture.Must(t, errors.Join(b.jobs.Replace([]any{waits}, ""), b.locks.Replace([]any{&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}}}, "")))
	chromium := browser.Start(t)
	p := openBoard(t, chromium, b)
	p.Shows(t, "The controller is not serving DistLock billing/ledger", "kubectl get pods")
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "nightly")
	p.Shows(t, "Found 1 request and 0 locks in namespace billing.", "is waiting at position 1 of 1; the lock is free; the controller is not serving this lock")
	p.Capture(t, "no-controller")
	p.Type(t, "-elsewhere")
	p.Shows(t, "No lock, holder or waiter in namespace billing matches", "kubectl distlock ui -A", "For a deleted Job, see the timeline of its lock")
	p.Capture(t, "nothing-found")
	all := storedBoard()
	all.namespace = ""
	fixture.Must(t, all.locks.Replace(nil, ""))
	p = openBoard(t, chromium, all)
	p.Shows(t, "There are no locks in any namespace")
	p.Until(t, "!document.body.innerText.includes('ui -A')")
}

// The locks are faked, because an API server would need minutes for so many.
func TestPage_FiveThousandChangingLocks_Slow(t *testing.T) {
	b := storedBoard()
	p := openBoard(t, browser.Start(t), b)
	p.Shows(t, "Loading locks")
	for _, n := range []int{0, 10, 5000} {
		locks, jobs := storedLocks(n)
		fixture.Must(t, errors.Join(b.jobs.Replace(jobs, ""), b.locks.Replace(locks, "")))
		p.Until(t, fmt.Sprintf("document.querySelector('#all').textContent.replace(',', '') === '%d'", n))
		p.Capture(t, fmt.Sprint(n))
	}
	go func() { // a thousand holders renew their leases each second
		locks, _ := storedLocks(5000)
		_ = wait.PollUntilContextCancel(t.Context(), time.Millisecond, true, func(context.Context) (bool, error) {
			return false, b.locks.Update(locks[rand.IntN(len(locks))])
		})
	}()
	p.Shows(t, "1 to 100 of 5,000")
	p.Eval(t, "[...document.querySelectorAll('nav a')].find((a) => a.innerText === 'Next').click()")
	p.Shows(t, "101 to 200 of 5,000", "lock-0100")
	begun := time.Now()
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "export-4998-1")
	p.Shows(t, "Job/export-4998-1", "is waiting at position", "and 0 locks in namespace billing.")
	t.Logf("a search took %s", time.Since(begun))
	p.Capture(t, "search")
}
