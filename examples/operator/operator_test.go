package operator

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Requeues lead to one success of the work, also after a holder has crashed. An error of the work is returned, and so
// is a hold of the operator's own Job, which no requeue would outlast.
func TestDoOrRequeue_WorkIsDoneOrFails(t *testing.T) {
	errFailed := errors.New("the work has failed")
	for name, c := range map[string]struct {
		before       func(*testing.T, *locktest.Server)
		result, want error
		calls        int
	}{
		"normal": {calls: 1},
		"error":  {result: errFailed, want: errFailed, calls: 1},
		"crash": {calls: 1, before: func(t *testing.T, cluster *locktest.Server) {
			crashed := cluster.Client()
			_, err := crashed.Acquire(t.Context(), "database")
			fixture.Must(t, err)
			cluster.Partition(crashed)
		}},
		"own Job": {want: lock.ErrNested, before: func(t *testing.T, cluster *locktest.Server) {
			t.Setenv(v1alpha1.TokenEnv, fmt.Sprint(cluster.Hold("database").Token()))
			t.Setenv(v1alpha1.LockNameEnv, "database")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := locktest.New(t, "database")
				if c.before != nil {
					c.before(t, cluster)
				}
				calls := 0
				err := reconcile(t.Context(), cluster.Client(), func(context.Context, *lock.Hold) error {
					calls++
					return c.result
				})
				if !errors.Is(err, c.want) || calls != c.calls {
					t.Errorf("%d calls and the error %v, want %d and %v", calls, err, c.calls, c.want)
				}
			})
		})
	}
}

// reconcile follows the requeues of DoOrRequeue, on virtual time.
func reconcile(ctx context.Context, locks *lock.Client, work func(context.Context, *lock.Hold) error) error {
	for range 10 {
		result, err := DoOrRequeue(ctx, locks, "database", work)
		if result.IsZero() {
			return err
		}
		time.Sleep(result.RequeueAfter)
	}
	return errors.New("still requeued")
}
