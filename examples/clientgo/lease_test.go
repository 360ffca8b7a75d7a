package clientgo

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// unrenewableLease is free, and accepts only its first write.
type unrenewableLease struct {
	resourcelock.Interface
	acquired bool
}

func (*unrenewableLease) Identity() string   { return "replica" }
func (*unrenewableLease) Describe() string   { return "worker" }
func (*unrenewableLease) RecordEvent(string) {}

func (*unrenewableLease) Get(context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	return &resourcelock.LeaderElectionRecord{}, nil, nil
}

func (l *unrenewableLease) Update(context.Context, resourcelock.LeaderElectionRecord) error {
	if l.acquired {
		return errors.New("the Lease cannot be renewed")
	}
	l.acquired = true
	return nil
}

// A replica that loses only its Lease stops working before the Lease expires, and Lead fails although the work returns nil.
func TestWithLease_LeaseLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := leaderelection.LeaderElectionConfig{
			Lock: &unrenewableLease{}, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
		}
		ctx, cancel := context.WithTimeout(t.Context(), config.LeaseDuration)
		defer cancel()
		err := locktest.New(t, "worker").Client().Lead(ctx, "worker", WithLease(config, func(ctx context.Context, _ *lock.Hold) error {
			<-ctx.Done()
			return nil
		}))
		if !errors.Is(err, ErrLeaseLost) || ctx.Err() != nil {
			t.Errorf("Lead returned %v, and its context has the error %v", err, ctx.Err())
		}
	})
}

// OnStoppedLeading usually exits. It is called before a lost Lease expires, even if the work is slow to stop. It is not
// called if the work ends by itself or at a shutdown.
func TestWithLease_OnStoppedLeading(t *testing.T) {
	for name, c := range map[string]struct {
		work, shutdown time.Duration
		wantCall       bool
	}{
		"Lease lost": {work: time.Minute, shutdown: time.Hour, wantCall: true},
		"work ends":  {work: time.Second, shutdown: time.Hour},
		"shutdown":   {work: 2 * time.Second, shutdown: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := leaderelection.LeaderElectionConfig{
					Lock: &unrenewableLease{}, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
				}
				began := time.Now()
				var calls []time.Duration
				config.Callbacks.OnStoppedLeading = func() { calls = append(calls, time.Since(began)) }
				ctx, cancel := context.WithTimeout(t.Context(), c.shutdown)
				defer cancel()
				_ = locktest.New(t, "worker").Client().Lead(ctx, "worker", WithLease(config, func(context.Context, *lock.Hold) error {
					<-time.After(c.work)
					return errors.New("the work has ended")
				}))
				if c.wantCall != (len(calls) == 1) || (c.wantCall && calls[0] >= config.LeaseDuration) {
					t.Errorf("OnStoppedLeading was called after %v", calls)
				}
			})
		})
	}
}

// The elector ends its term before it calls OnStoppedLeading. Work that stops in between does not suppress that call.
// The test repeats, because the order depends on the scheduler.
func TestWithLease_OnStoppedLeadingAfterPromptStop(t *testing.T) {
	const losses = 20000
	synctest.Test(t, func(t *testing.T) {
		quiet := logr.NewContext(t.Context(), logr.Discard())
		calls := 0
		for range losses {
			config := leaderelection.LeaderElectionConfig{
				Lock: &unrenewableLease{}, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 8 * time.Second,
			}
			config.Callbacks.OnStoppedLeading = func() { calls++ }
			lead := WithLease(config, func(ctx context.Context, _ *lock.Hold) error {
				<-ctx.Done()
				return nil
			})
			_ = lead(quiet, nil)
		}
		if calls != losses {
			t.Errorf("OnStoppedLeading was called after %d of %d losses", calls, losses)
		}
	})
}

// The health check fails while work continues under an expired Lease. It passes before, and again once the replica is a
// standby.
func TestWithLease_WatchDog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := leaderelection.LeaderElectionConfig{
			Lock: &unrenewableLease{}, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
			WatchDog: leaderelection.NewLeaderHealthzAdaptor(time.Second),
		}
		lead := WithLease(config, func(context.Context, *lock.Hold) error {
			if err := config.WatchDog.Check(nil); err != nil {
				t.Errorf("a new leader is unhealthy: %v", err)
			}
			<-time.After(time.Minute)
			if config.WatchDog.Check(nil) == nil {
				t.Error("a leader that ignores the loss of its Lease is healthy")
			}
			return nil
		})
		if err := lead(t.Context(), nil); !errors.Is(err, ErrLeaseLost) {
			t.Errorf("the callback returned %v", err)
		}
		if err := config.WatchDog.Check(nil); err != nil {
			t.Errorf("a standby is unhealthy: %v", err)
		}
	})
}
