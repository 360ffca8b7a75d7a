package simulation

// A generated test proves nothing about a case that its schedules never reach, so it counts its cases.

import (
	"maps"
	"slices"
	"testing"
)

// forSchedulesWith runs the random schedules in which some features are frequent, and calls ended after each.
func forSchedulesWith(t *testing.T, frequent []string, ended func(*world)) {
	t.Helper()
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = g.enabled.Clone().Insert(frequent...)
		g.frequent = g.frequent.Clone().Insert(frequent...)
		g.kinds = append(g.kinds, job)
		g.run(func() {})
		ended(w)
	})
}

func boolToCount(b bool) int {
	if b {
		return 1
	}
	return 0
}

// checkReached fails if a case has not occurred in the default number of schedules, or more.
func checkReached(t *testing.T, reached map[string]int) {
	t.Helper()
	t.Log(reached)
	if *seeds >= 200 && slices.Contains(slices.Collect(maps.Values(reached)), 0) {
		t.Errorf("some cases never occurred: %v", reached)
	}
}
