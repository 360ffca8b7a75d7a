//go:build linux

package recipes

import (
	"flag"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

var seed = flag.Uint64("recipes.seed", 2, "selects the sample of TestRecipes_SampledFaults")

// Each recipe keeps the invariants without a fault, after the faults that once broke it, and after one random fault.
func TestRecipes_SampledFaults(t *testing.T) {
	search(t, false, sample)
}

// Each recipe keeps the invariants after each single fault at each of its commands, and after each failure in the trap
// that an interruption runs.
func TestRecipes_EveryFault_Weekly(t *testing.T) {
	search(t, true, func(_ recipe, all []injection) []injection { return all })
}

// sample returns a recipe's regressions and one further injection. It draws the fault first, so that the faults which
// fit only one step are not rare.
func sample(r recipe, all []injection) []injection {
	byFault := map[fault][]injection{}
	for _, i := range all {
		if !slices.Contains(r.regressions, i) {
			byFault[i.fault] = append(byFault[i.fault], i)
		}
	}
	name := fnv.New64()
	_, _ = name.Write([]byte(r.name)) // it never fails
	random := rand.New(rand.NewPCG(*seed, name.Sum64()))
	faults := slices.Sorted(maps.Keys(byFault))
	candidates := byFault[faults[random.IntN(len(faults))]]
	return append(slices.Clone(r.regressions), candidates[random.IntN(len(candidates))])
}

// search runs each recipe without a fault to learn its steps, and then with the selected injections. withTraps takes another
// trial to learn the steps of a trap. Unless -run leaves out some trials, search fails if a fault was not tried.
func search(t *testing.T, withTraps bool, selectFrom func(recipe, []injection) []injection) {
	t.Helper()
	testEnv.RunController(t)
	recipes := allRecipes(t)
	var mu sync.Mutex
	tried := sets.New[fault]()
	pending := len(recipes) // the recipes and trials that have not started
	t.Cleanup(func() {
		if missed := sets.New(allFaults...).Difference(tried); pending == 0 && missed.Len() > 0 {
			t.Errorf("no trial had the faults %q: select another -recipes.seed", sets.List(missed))
		}
	})
	for _, r := range recipes {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			steps := newTrial(t, r, injection{}).run()
			all := r.injectionsAt(steps)
			if withTraps && r.interruptAt != "" {
				all = append(all, findInjectionsInTrap(t, r)...)
			}
			selected := selectFrom(r, all)
			mu.Lock()
			pending += len(selected) - 1
			mu.Unlock()
			for _, i := range selected {
				t.Run(i.String(), func(t *testing.T) {
					t.Parallel()
					newTrial(t, r, i).run()
					mu.Lock()
					defer mu.Unlock()
					tried.Insert(i.fault)
					pending--
				})
			}
		})
	}
}

// findInjectionsInTrap interrupts a recipe to learn the steps of its trap.
func findInjectionsInTrap(t *testing.T, r recipe) []injection {
	t.Helper()
	interruption := injection{fault: sigtermGroup, step: r.interruptAt}
	found := injectionsInTrap(interruption, newTrial(t, r, interruption).run())
	if len(found) == 0 {
		t.Errorf("no command has followed %s", interruption)
	}
	return found
}
