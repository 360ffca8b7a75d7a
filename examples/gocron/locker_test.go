package cronlock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Each scheduled run executes on one of three replicas with skewed clocks.
func TestLocker_SkewedReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := locktest.New(t)
		cluster.Apply("cron", v1alpha1.DistLockSpec{PerKey: true, MinHoldSeconds: 10})
		var runs atomic.Int32
		for range 3 {
			scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(Locker{Locks: cluster.Client(), Parent: "cron"}))
			fixture.Must(t, err)
			defer scheduler.Shutdown()
			if _, err := scheduler.NewJob(gocron.DurationJob(time.Minute), gocron.NewTask(func() { runs.Add(1) }), gocron.WithName("Send invoices")); err != nil {
				t.Fatal(err)
			}
			scheduler.Start()
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Minute)
		if runs.Load() != 10 {
			t.Errorf("%d runs in 10 ticks", runs.Load())
		}
	})
}
