package locktest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Following the advice in an error lets the request succeed.
func TestRemedy_RejectedRequest(t *testing.T) {
	type spec = v1alpha1.DistLockSpec
	pool := spec{Slots: []string{"a1", "a2"}}
	for advice, c := range map[string]struct {
		before, after spec
		asked, retry  string
		permits       int
	}{
		"has spec.slots, request that lock": {pool, pool, "a.a1", "a", 0},
		"exists and has spec.perKey":        {spec{}, spec{PerKey: true}, "a.1", "a.1", 0},
		"add names to spec.slots":           {spec{Slots: []string{"a1"}}, pool, "a", "a", 2},
		"raise spec.capacity":               {spec{Capacity: new(int32(1))}, spec{Capacity: new(int32(2))}, "a", "a", 2},
		"set a capacity if":                 {spec{}, spec{Capacity: new(int32(2))}, "a", "a", 2},
	} {
		simulate(t, advice, func(t *testing.T, s *locktest.Server) {
			var options []lock.Option
			if c.permits > 0 {
				options = append(options, lock.Permits(c.permits))
			}
			s.Apply("a", c.before)
			if _, err := s.Client().TryAcquire(t.Context(), c.asked, options...); err == nil || !strings.Contains(err.Error(), advice) {
				t.Fatalf("got %v", err)
			}
			s.Apply("a", c.after)
			fixture.Must(t, s.Client().Do(t.Context(), c.retry, nothing, options...))
		})
	}
}

// The first advice for a key of a missing parent is about that parent, even if its name has a dot.
func TestRemedy_MissingParent(t *testing.T) {
	for _, parent := range []string{"orders", "shop.orders"} {
		simulate(t, parent, func(t *testing.T, s *locktest.Server) {
			_, err := s.Client().TryAcquire(t.Context(), lock.Key(parent, "4711"))
			_, advice, _ := strings.Cut(fmt.Sprint(err), "; ")
			first, _, _ := strings.Cut(advice, "; ")
			if !errors.Is(err, lock.ErrNoLock) || !strings.HasSuffix(first, "kubectl distlock create -n default "+parent+" --per-key") {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A nested request for run-once work is not advised to add Reentrant, which would be rejected.
func TestRemedy_NestedOnce(t *testing.T) {
	simulate(t, "once", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Remember: 100})
		c := s.Client()
		outer, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		err = c.Do(outer.Context(), "a", nothing, lock.Once("work"))
		if !errors.Is(err, lock.ErrNested) || errors.Is(err, lock.ErrHeld) || strings.Contains(err.Error(), "Reentrant") {
			t.Errorf("got %v", err)
		}
	})
}
