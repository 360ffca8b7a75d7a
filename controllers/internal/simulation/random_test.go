package simulation

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

var (
	seeds       = flag.Uint64("seeds", 200, "number of random schedules to simulate")
	firstSeed   = flag.Uint64("first-seed", 0, "seed of the first random schedule")
	maxFailures = flag.Int("max-failures", 1, "number of failing seeds after which to stop")
)

// Random schedules keep every invariant.
func TestRandomSchedules_Invariants(t *testing.T) {
	t.Parallel()
	covered, failures, checkedRetries := coverage{}, 0, 0
	for seed := *firstSeed; seed < *firstSeed+*seeds && failures < *maxFailures; seed++ {
		w := simulate(t, seed, func(w *world) { covered.add(randomSchedule(w)) })
		if w.failure != "" {
			failures++
		}
		checkedRetries += w.checkedRetries()
	}
	t.Logf("%d reconciles listed pods and then made more than %d writes", checkedRetries, maxRepeatedLists)
	if checkedRetries == 0 && *seeds >= 100 && failures == 0 {
		t.Error("no burst of conflicts has followed a list of pods")
	}
	report, missing := covered.report()
	t.Log(report)
	if len(missing) > 0 && *seeds >= 5000 && failures == 0 {
		t.Errorf("feature pairs that never occurred: %v", missing)
	}
}

// The same seed replays the same schedule.
func TestSeed_ReplaysExactly(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		schedule := func(w *world) { randomSchedule(w) }
		if !slices.Equal(simulate(t, seed, schedule).trace, simulate(t, seed, schedule).trace) {
			t.Errorf("seed %d produced two different traces", seed)
		}
	}
}

// coverage counts the schedules in which two features were both used.
type coverage map[[2]string]int

func (c coverage) add(used sets.Set[string]) {
	for a := range used {
		for b := range used {
			c[[2]string{a, b}]++
		}
	}
}

func (c coverage) report() (text string, missing [][2]string) {
	lines := []string{"schedules per feature, and with its rarest partner:"}
	for _, a := range features {
		rarest := slices.MinFunc(features, func(x, y string) int { return c[[2]string{a, x}] - c[[2]string{a, y}] })
		pair := [2]string{a, rarest}
		lines = append(lines, fmt.Sprintf("%-16s %7d %7d with %s", a, c[[2]string{a, a}], c[pair], rarest))
		if c[pair] == 0 {
			missing = append(missing, pair)
		}
	}
	return strings.Join(lines, "\n"), missing
}

// forSeeds checks a property in a fifth of the schedules of a short run, and in all those of a long one.
func forSeeds(t *testing.T, property func(*world)) {
	t.Helper()
	count := *seeds
	if count < 1000 {
		count = max(count/5, 1)
	}
	failures := 0
	for seed := *firstSeed; seed < *firstSeed+count && failures < *maxFailures; seed++ {
		if simulate(t, seed, property).failure != "" {
			failures++
		}
	}
}
