package view

import (
	"strconv"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

// A client that has seen no grant yet judges its fraction by the holders that it has found, up to one stored queue of them.
func TestOwnFraction_FirstVersion(t *testing.T) {
	for holders, want := range map[int]float64{0: 1, 7: 1.0 / 8, 200: 1.0 / (v1alpha1.MaxQueue + 1)} {
		v := New(nil, "a", "me", func() clock.Instant { return clock.Instant{} })
		lock := &v1alpha1.DistLock{}
		lock.ResourceVersion = "1"
		for i := range holders {
			lock.Status.Holders = append(lock.Status.Holders, v1alpha1.Hold{Owner: strconv.Itoa(i)})
		}
		v.Observe(lock)
		if got := v.OwnFraction(); got != want {
			t.Errorf("%d holders: got %g, want %g", holders, got, want)
		}
	}
}
