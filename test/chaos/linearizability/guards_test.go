package linearizability

import (
	"flag"
	"fmt"
	"os"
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
	matched := false
	for _, g := range guards {
		classes := slices.DeleteFunc(slices.Clone(g.classes), func(c string) bool { return *only != "" && !slices.Contains(strings.Split(*only, ","), c) })
		if len(classes) == 0 {
			continue
		}
		matched = true
		t.Run(g.name, func(t *testing.T) {
			on := prepare(t, t.TempDir(), g.disablingPatches)
			for _, class := range classes {
				t.Run(class, func(t *testing.T) { runUntilViolation(t, g, class, on) })
			}
		})
	}
	if !matched {
		t.Errorf("verdict: -faults.only is %q: name a class of faults from guards.go", *only)
	}
}

// runUntilViolation repeats a run with a guard disabled until a check fails.
func runUntilViolation(t *testing.T, g guard, class string, on infrastructure) {
	t.Helper()
	if class == "disk full" && os.Getenv(ownMounts) == "" {
		t.Skip("only root on Linux can mount a small disk")
	}
	sc := scenario{infrastructure: on, length: *length, cleanupTimeout: 15 * lease, classes: []string{class}}
	if g.detectedBy == wakeups {
		sc.faultFreeTime = *quiet
	}
	for sc.seed = *seed; sc.seed < *seed+*seeds; sc.seed++ {
		var found findings
		t.Run(fmt.Sprint("seed ", sc.seed), func(t *testing.T) { found = run(t, sc) })
		broken := g.detectedBy.detections(found)
		if len(broken) > 0 {
			t.Logf("caught with seed %d by %d findings, the first: %s", sc.seed, len(broken), broken[0])
			return
		}
		t.Logf("not caught with seed %d; other findings: %q", sc.seed, found.all())
	}
	t.Errorf("verdict: the fault %q did not reveal that the safeguard %q is disabled", class, g.name) // hack/faults.sh repeats this line
}

// What a busy machine causes does not count as the detection of any safeguard.
func TestGuards_LoadIsNoDetection(t *testing.T) {
	busy := findings{
		progress:   []string{errNoRecovery.Error(), "the workers have stopped, and these remain: Job job1"},
		timing:     checkRecoveryTimes(map[string]time.Duration{"worker killed": time.Minute}),
		incomplete: []string{noSessions},
	}
	for _, g := range guards {
		if found := g.detectedBy.detections(busy); len(found) > 0 {
			t.Errorf("%q counts as detected by %q", g.name, found)
		}
	}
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
