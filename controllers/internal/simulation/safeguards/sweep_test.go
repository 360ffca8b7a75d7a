package safeguards

import (
	_ "embed" // what is added to the product
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/overlay"
)

var disable = flag.String("disable", "", `safeguards to disable in turn: "found" or "missed", as their list says`)

//go:embed testdata/switch.go
var switchSource string

//go:embed testdata/replacements.go
var replacementsSource string

// The patches that disable safeguards apply to the current source.
func TestPatches_ApplyToSource(t *testing.T) {
	writeOverlay(t)
}

// The search finds a violation without each safeguard that is listed as found, and its report replays that violation.
func TestSearch_FindsDisabledSafeguard(t *testing.T) {
	if *disable != "found" {
		t.Skip("only with -disable found")
	}
	s := buildSimulator(t)
	for _, g := range safeguards {
		if g.foundIn == "" {
			continue
		}
		t.Run(g.name, func(t *testing.T) {
			output := s.search(t, g.name, g.foundIn, "-faults", "1")
			violation := violationPattern.FindString(output)
			if violation == "" {
				t.Fatalf("the search finds no violation in the scenario %s", g.foundIn)
			}
			faults := replayPattern.FindStringSubmatch(output)[1]
			if again := violationPattern.FindString(s.search(t, g.name, g.foundIn, "-replay", faults)); again != violation {
				t.Errorf("the replay of %q finds %q, want %q", faults, again, violation)
			}
			t.Logf("%s -replay '%s': %s", g.foundIn, faults, violation)
		})
	}
}

// Single faults find no violation without a safeguard that is listed as missed. Each is tried in the scenarios that reach
// it. This also shows that the patches change nothing while every safeguard is enabled.
func TestSearch_MissesDisabledSafeguard(t *testing.T) {
	if *disable != "missed" {
		t.Skip("only with -disable missed")
	}
	s := buildSimulator(t)
	reachedIn := s.scenariosBySafeguard(t)
	for _, g := range safeguards {
		if g.foundIn != "" {
			continue
		}
		t.Run(g.name, func(t *testing.T) {
			scenarios := reachedIn[g.name]
			t.Logf("%s; reached in %q", g.missed, scenarios)
			for _, scenario := range scenarios {
				if violation := violationPattern.FindString(s.search(t, g.name, scenario, "-faults", "1")); violation != "" {
					t.Fatalf("list it as found in the scenario %s: %s", scenario, violation)
				}
			}
		})
	}
}

// These match the output of the search.
var (
	violationPattern = regexp.MustCompile(`violation: .*`)
	replayPattern    = regexp.MustCompile(`-replay '(.*)'`)
	scenarioPattern  = regexp.MustCompile(`--- PASS: TestSearch_EveryFault/(\S+)`)
	reachedPattern   = regexp.MustCompile(`reached (\S+)`)
)

// simulator is the path of a test binary in which each safeguard can be disabled.
type simulator string

func buildSimulator(t *testing.T) simulator {
	t.Helper()
	tree, overlayFlag := writeOverlay(t)
	binary := filepath.Join(t.TempDir(), "simulation.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-C", tree, "-c", "-vet=off", overlayFlag, "-o", binary, "./controllers/internal/simulation")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the simulator: %v\n%s", err, output)
	}
	return simulator(binary)
}

// writeOverlay returns the top of the tree, and the -overlay flag that adds a switch to every safeguard.
func writeOverlay(t *testing.T) (tree, overlayFlag string) {
	t.Helper()
	patches := []overlay.Patch{{File: reconcilerDir + "replacements.go", New: replacementsSource}}
	dirs := sets.New[string]()
	for _, g := range safeguards {
		switched := strings.ReplaceAll(g.new, "OFF", fmt.Sprintf("isDisabled(%q)", g.name))
		patches = append(patches, overlay.Patch{File: g.file, Old: g.old, New: switched})
		dirs.Insert(path.Dir(g.file))
	}
	for dir := range dirs {
		source := strings.Replace(switchSource, "package NAME", "package "+path.Base(dir), 1)
		patches = append(patches, overlay.Patch{File: path.Join(dir, "switch.go"), New: source})
	}
	tree, err := assets.Root()
	if err != nil {
		t.Fatal(err)
	}
	overlayFlag, err = overlay.Write(tree, t.TempDir(), patches)
	if err != nil {
		t.Fatal(err)
	}
	return tree, overlayFlag
}

// search runs the search with one safeguard disabled, or none for "", and returns its output. scenario is a regular
// expression. The test fails if no scenario matches, or if the search fails without reporting a violation.
func (s simulator) search(t *testing.T, disabled, scenario string, flags ...string) string {
	t.Helper()
	args := slices.Concat([]string{"-test.v", "-test.run", "TestSearch_EveryFault/^" + scenario + "$", "-skip-weekly"}, flags)
	search := exec.CommandContext(t.Context(), string(s), args...)
	search.Env = append(os.Environ(), "DISABLED_SAFEGUARDS="+disabled)
	output, err := search.CombinedOutput()
	passed := err == nil && scenarioPattern.Match(output)
	if !passed && !replayPattern.Match(output) {
		t.Fatalf("the search of %s has no result: %v\n%s", scenario, err, output)
	}
	return string(output)
}

// scenariosBySafeguard returns the scenarios in which some run with a single fault reaches each safeguard. In the others,
// disabling it changes nothing.
func (s simulator) scenariosBySafeguard(t *testing.T) map[string][]string {
	t.Helper()
	reachedIn := map[string][]string{}
	for _, passed := range scenarioPattern.FindAllStringSubmatch(s.search(t, "", ".*"), -1) {
		scenario := passed[1]
		output := s.search(t, "", scenario, "-faults", "1")
		if violationPattern.MatchString(output) {
			t.Fatalf("the search fails with every safeguard enabled:\n%s", output)
		}
		for _, reached := range reachedPattern.FindAllStringSubmatch(output, -1) {
			reachedIn[reached[1]] = append(reachedIn[reached[1]], scenario)
		}
	}
	return reachedIn
}
