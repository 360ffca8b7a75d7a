package linearizability

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

var withoutGuards = flag.Bool("faults.guards", false, "see each guard missed when it is switched off, by each class of faults; a minute or more for each")

// A checker fails when any one safeguard is disabled.
func TestEachGuard_RemovalIsDetected(t *testing.T) {
	if !*withoutGuards {
		t.Skip("only with -faults.guards")
	}
	for _, g := range guards {
		classes := slices.DeleteFunc(slices.Clone(g.classes), func(c string) bool { return *only != "" && !slices.Contains(strings.Split(*only, ","), c) })
		if len(classes) == 0 {
			continue
		}
		on := prepare(t, strings.ReplaceAll(g.name, " ", "-"), g.disablingPatches)
		for _, class := range classes {
			t.Run(class, func(t *testing.T) { runUntilViolation(t, g, class, on) })
		}
	}
}

// runUntilViolation repeats a run with a guard disabled until a check fails.
func runUntilViolation(t *testing.T, g guard, class string, on infrastructure) {
	t.Helper()
	for chance := *seed; chance < *seed+*seeds; chance++ {
		var broken []string
		t.Run(fmt.Sprint("seed ", chance), func(t *testing.T) {
			broken = run(t, scenario{infrastructure: on, seed: chance, length: 45 * time.Second, faultFreeTime: lease, cleanupTimeout: 15 * lease, classes: []string{class}}).all()
		})
		broken = slices.DeleteFunc(broken, func(b string) bool {
			return b == noSessions || !g.progress && (strings.HasPrefix(b, remainingObjects) || strings.HasPrefix(b, recoveryLimit))
		})
		if len(broken) > 0 {
			t.Logf("missed: with %q and without %q %d things were broken with seed %d, the first: %s", class, g.name, len(broken), chance, broken[0])
			return
		}
	}
	t.Errorf("with %q nothing was broken without %q", class, g.name)
}

// Every class of faults has a safeguard.
func TestGuards_CoverEveryFaultClass(t *testing.T) {
	guarded := map[string]bool{}
	for _, g := range guards {
		for _, class := range g.classes {
			guarded[class] = true
		}
	}
	s := &testbed{Env: &env.Env{Cluster: &cluster.Cluster{}}, etcds: make([]*cluster.Component, members), disk: "small"}
	for _, l := range s.faultGroups() {
		for _, f := range l.faults {
			if !guarded[f.class] {
				t.Errorf("%q has none", f.class)
			}
		}
	}
}
