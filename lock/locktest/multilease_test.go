package locktest_test

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/runsettings"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A hold on several locks gets the longest of their leases, and at least the default, unless the request sets one.
func TestAcquireAll_LongestLease(t *testing.T) {
	for name, c := range map[string]struct {
		a, b         int32
		options      []lock.Option
		defaultLease time.Duration // that of run outside a pod
		want         int32
	}{
		"longest first":           {a: 300, b: 60, want: 300},
		"longest is a new key's":  {a: 60, b: 300, want: 300},
		"both are short":          {a: 3, b: 5, want: 15},
		"the request sets one":    {a: 300, b: 300, options: []lock.Option{lock.Lease(5 * time.Second)}, want: 5},
		"run's default is longer": {a: 60, b: 30, defaultLease: 2 * time.Minute, want: 120},
		"run's default is short":  {a: 15, b: 300, defaultLease: 2 * time.Minute, want: 300},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{LeaseDurationSeconds: c.a})
			s.Apply("b", v1alpha1.DistLockSpec{LeaseDurationSeconds: c.b, PerKey: true})
			names := []string{"a", lock.Key("b", "new")}
			ofRun := runsettings.Option[lock.Option](runsettings.Settings{DefaultLease: c.defaultLease})
			h, err := s.Client().AcquireAll(t.Context(), names, append(c.options, ofRun)...)
			fixture.Must(t, err)
			for _, name := range names {
				if got := *s.Status(name).Holders[0].LeaseDurationSeconds; got != c.want {
					t.Errorf("%s has a lease of %d seconds, want %d", name, got, c.want)
				}
			}
			fixture.Must(t, h.Release(t.Context()))
		})
	}
}
