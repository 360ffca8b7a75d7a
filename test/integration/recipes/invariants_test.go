//go:build linux

package recipes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// violation is a way in which an attempt can break an invariant.
type violation string

const (
	// 1. The work never overlaps the competitor's, and never continues after the competitor has had a turn.
	overlap       violation = "the work overlaps the competitor's"
	workAfterTurn violation = "the work starts under a new hold, after the competitor has had a turn"

	// 2. Exit code 0 means that the work has succeeded under the lock.
	falseSuccess violation = "the exit code is 0, but the work has not succeeded under the lock"

	// 3. Afterwards the lock is free, has an end time, or is paused on purpose, and its spec is unchanged. Failed
	// maintenance stays paused, and a retry does not cancel the next scheduled run.
	endlessHold   violation = "a claim without an end is left"
	changedSpec   violation = "the lock's spec has changed"
	openedTooSoon violation = "the competitor gets the lock although the maintenance has failed"
	skippedRun    violation = "the next scheduled run is skipped"

	// 4. A rerun succeeds.
	failedRerun violation = "the recipe fails without a fault"
)

// exception permits violations after some faults. It counts only if the user is told about it.
type exception struct {
	violations []violation
	after      []fault
	step       string // limits it to the faults at this step, unless it is empty
	// file must contain statement.
	file, statement string
}

func (e exception) permits(v violation, i injection) bool {
	return slices.Contains(e.violations, v) && (e.fits(i.fault, i.step) || e.fits(i.trapFault, i.trapStep))
}

func (e exception) fits(f fault, step string) bool {
	return slices.Contains(e.after, f) && (e.step == "" || e.step == step)
}

// Each exception is stated where the users of its recipe read.
func TestRecipes_ExceptionsAreStated(t *testing.T) {
	for _, r := range allRecipes(t) {
		for _, e := range r.exceptions {
			if e.statement == "" || !strings.Contains(readFile(t, e.file), e.statement) {
				t.Errorf("%s: %s does not state %q", r.name, e.file, e.statement)
			}
		}
	}
}

// The search can inject faults into every trap that runs when a script exits.
func TestRecipes_TrapsAreInterrupted(t *testing.T) {
	for _, r := range allRecipes(t) {
		hasTrap := strings.Contains(strings.Join(r.stages, "\n"), " EXIT")
		if hasTrap && r.interruptAt == "" {
			t.Errorf("%s has a trap, but no interruptAt", r.name)
		}
	}
}

// readFile returns a file of the source tree.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(env.Root(t), name))
	fixture.Must(t, err)
	return string(text)
}
