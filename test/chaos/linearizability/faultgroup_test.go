package linearizability

import (
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// The same seed repeats the same faults.
func TestSeed_RepeatsFaults(t *testing.T) {
	steps := func(seed uint64) (all []step) {
		l := faultGroup{meanInterval: 5 * time.Second, faults: []fault{{longest: time.Second}, {longest: time.Minute}, {longest: time.Hour}}}
		d := faults.NewRand(seed, 1)
		for range 100 {
			all = append(all, l.next(d))
		}
		return all
	}
	if !slices.Equal(steps(7), steps(7)) {
		t.Error("the same seed has other faults")
	}
	if slices.Equal(steps(7), steps(8)) {
		t.Error("another seed has the same faults")
	}
}
