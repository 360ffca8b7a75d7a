package upgrade

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
)

// An older client takes its turns on a lock that the current client overloads, under the older controller.
func TestUpgrade_OlderClientSharesBusyLock_Weekly(t *testing.T) {
	s := newReleasedCluster(t, fifthRelease)
	defer s.startController(t, "old", s.manager)()
	s.CreateLock("programs")
	locks, err := lock.NewClient(s.Config(), lock.Namespace(s.namespace))
	fixture.Must(t, err)
	defer func() { fixture.Must(t, locks.Close(t.Context())) }()
	inside := filepath.Join(s.dir, "inside") // creating it fails during another section
	var sections atomic.Int64
	section := func(ctx context.Context, _ *lock.Hold) error {
		sections.Add(1)
		err := os.Mkdir(inside, 0o700)
		faults.Pause(ctx, 50*time.Millisecond)
		return errors.Join(err, os.Remove(inside))
	}
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 60 {
		callers.Go(func() {
			for ctx.Err() == nil {
				err := locks.Do(ctx, "programs", section, lock.Wait(2*time.Second))
				if err != nil && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 3 {
		fixture.Must(t, run(ctx, s.dir, s.plugin, "--kubeconfig", s.Kubeconfig(), "-n", s.namespace, "run", "programs", "--wait", "2m", "--",
			"sh", "-c", "mkdir inside && sleep 0.1 && rmdir inside"))
		before := sections.Load()
		fixture.Until(t, "back with the current client", func() bool { return sections.Load() > before })
	}
}

// Current and older clients share a busy semaphore, under the older controller and then beside the current one.
func TestUpgrade_BusySemaphore(t *testing.T) {
	shareBusySemaphore(t, newReleasedCluster(t, previousRelease))
}

// The same holds for the last release whose controller ignores a release that a claim states.
func TestUpgrade_BusySemaphore_Weekly(t *testing.T) {
	shareBusySemaphore(t, newReleasedCluster(t, sixthRelease))
}

func shareBusySemaphore(t *testing.T, s *releasedCluster) {
	const permits = 20
	defer s.startController(t, "old", s.manager)()
	s.CreateLock("programs", fixture.Spec(v1alpha1.DistLockSpec{Capacity: new(int32(permits))}))
	older := s.oldProgram(t, "older")
	s.AwaitLock("programs", "held by the older client", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	w := &load.Workload{Lock: "programs", Permits: permits - 1, MinWork: 500 * time.Millisecond, Timeout: fixture.Timeout, Period: 8 * time.Second}
	for range 4 {
		locks, err := lock.NewClient(s.Config(), lock.Namespace(s.namespace))
		fixture.Must(t, err)
		t.Cleanup(func() { fixture.Must(t, locks.Close(context.WithoutCancel(t.Context()))) })
		w.Clients = append(w.Clients, locks)
	}
	use := func(phase string) {
		if r := w.Loop(t.Context(), 6); r.Err != nil || r.Lost > 0 || r.ServedPercent() != 100 {
			t.Errorf("%s: %.0f%% served, %d holders lost, and error %v", phase, r.ServedPercent(), r.Lost, r.Err)
		}
	}
	use("the older controller")
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	defer s.startController(t, "new", env.BuildController(t))()
	use("both controllers")

	s.finish(t, "older")
	if code := older.ExitCode(); code != 0 {
		t.Errorf("the older client exited with code %d", code)
	}
	s.AwaitLock("programs", "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 })
}
