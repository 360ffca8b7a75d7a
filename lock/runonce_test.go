package lock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/lock"
)

// A migration that many replicas start succeeds once.
func TestRunOnce_ManyReplicas(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Remember: 2})
	startController(t, ns)
	var tries, successes atomic.Int32
	migrate := func(p *program, work string) error {
		return p.Do(t.Context(), "migrations", func(context.Context, *lock.Hold) error {
			if tries.Add(1) == 1 {
				return errors.New("the database is away")
			}
			successes.Add(1)
			return nil
		}, lock.Once(work))
	}
	var replicas sync.WaitGroup
	var failed atomic.Int32
	for range 6 {
		p := newProgram(t, ns)
		replicas.Go(func() {
			if err := migrate(p, "schema-1"); err != nil {
				failed.Add(1)
			}
		})
	}
	replicas.Wait()
	if tries.Load() != 2 || successes.Load() != 1 || failed.Load() != 1 {
		t.Errorf("%d tries, %d successes, %d replicas failed", tries.Load(), successes.Load(), failed.Load())
	}
	p := newProgram(t, ns)
	if _, err := p.TryAcquire(t.Context(), "migrations", lock.Once("schema-1")); !errors.Is(err, lock.ErrAlreadyDone) {
		t.Errorf("got %v", err)
	}
	for _, work := range []string{"schema-2", "schema-3"} {
		fixture.Must(t, migrate(p, work))
	}
	if done := read(t, l).Status.Done; !slices.Equal(done, []string{"schema-2", "schema-3"}) {
		t.Errorf("the lock remembers %q", done)
	}
	fixture.Await(t, admin, l, "free", free)
}

// Once requires a lock with the remember setting.
func TestRunOnce_RequiresRemember(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	if _, err := p.TryAcquire(t.Context(), "ledger", lock.Once("a")); err == nil || errors.Is(err, lock.ErrHeld) {
		t.Errorf("got %v", err)
	}
	for _, bad := range [][]lock.Option{{lock.Once("")}, {lock.Once("a b")}, {lock.Once("a"), lock.Shared()}, {lock.Once("a"), lock.Permits(2)}} {
		if _, err := p.TryAcquire(t.Context(), "ledger", bad...); err == nil {
			t.Error("took a lock with a bad option")
		}
	}
}

// A program does the work while a Job waits to do the same. The release hands the lock to the Job.
func TestRunOnce_JobSkipsWorkDoneByApplication(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Remember: 2})
	startController(t, ns)
	h, err := newProgram(t, ns).Acquire(t.Context(), "migrations", lock.Once("x"))
	fixture.Must(t, err)
	j := fixture.Job(ns, "j", "migrations")
	j.Annotations[v1alpha1.OnceAnnotation] = "x"
	fixture.Must(t, admin.Create(t.Context(), j))
	fixture.Await(t, admin, l, "with the Job in its queue", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	fixture.Must(t, h.Complete(t.Context()))
	j = fixture.Await(t, admin, j, "started or skipped", func(j *batchv1.Job) bool { return !fixture.Suspended(j) })
	if token := fixture.Token(j); token != 0 { // a skipped Job is unsuspended too, once it has finished
		t.Fatalf("the Job was started with token %d, and the lock remembers %q", token, read(t, l).Status.Done)
	}
	if end := invariants.EndOf(j); !fixture.Complete(j) || end.Reason != v1alpha1.ReasonAlreadyDone {
		t.Errorf("the Job was not completed as already done: %+v", j.Status)
	}
}

// The release never arrives, and the lease ends before it is sent again.
func TestRunOnce_CompleteFailsIfNotRecorded(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Remember: 2})
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "migrations", lock.Once("x"))
	fixture.Must(t, err)
	p.once("PUT distlocks/status", func(http.RoundTripper, *http.Request) (*http.Response, error) {
		now := read(t, l)
		now.Status.Holders = nil // as an expiry does
		fixture.Must(t, admin.Status().Update(t.Context(), now))
		return nil, io.ErrUnexpectedEOF
	})
	err = h.Complete(t.Context())
	if done := read(t, l).Status.Done; err == nil && !slices.Contains(done, "x") {
		t.Errorf("Complete reports that the work is recorded, but the lock has %q", done)
	}
}
