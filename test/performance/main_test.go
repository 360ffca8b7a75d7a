package main

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The phases that measure the Go client share a testbed, and all phases run in their own order.
func TestPhases_ClientPhasesShareTestbed(t *testing.T) {
	chosen, err := choose("drain,rounds,idle,client,gate")
	fixture.Must(t, err)
	var got string
	for _, group := range groupByTestbed(chosen) {
		for _, p := range group {
			got += p.name + " "
		}
		got += "| "
	}
	if want := "rounds | idle | client drain | gate | "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Kueue is measured only on request, and an unknown phase is an error.
func TestPhases_Choice(t *testing.T) {
	all, err := choose("")
	if err != nil || len(all) != len(phases)-1 || slices.ContainsFunc(all, func(p phase) bool { return p.name == "kueue" }) {
		t.Errorf("by default: got %v, %v", all, err)
	}
	if _, err := choose("client,typo"); err == nil {
		t.Error("an unknown phase: got no error")
	}
}
