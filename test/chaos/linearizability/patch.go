package linearizability

import (
	_ "embed" // what is added to the product
	"slices"
	"strings"

	sources "github.com/distlock-dev/distlock/internal/testing/overlay"
)

// patch modifies a source file for the binaries of one run.
type patch struct {
	file string // its path from the top of the tree
	old  string // this text must be in the file once; empty: the file is new
	new  string
}

//go:embed testdata/jump.go
var jump string

//go:embed testdata/clock.go
var jumpingClock string

// clocks are patches that let a test set the wall clock of one process. libfaketime does not work for Go, which reads
// the clock without the C library.
var clocks = []patch{
	{"lock/internal/clock/jump.go", "", strings.Replace(jump, "package NAME", "package clock", 1)},
	{"lock/internal/clock/clock.go", "now := time.Now()", "now := jumped(time.Now())"},
	{"jump.go", "", strings.Replace(jump, "package NAME", "package main", 1)},
	{"clock.go", "", jumpingClock},
	{"main.go", "controllers.New(clock.RealClock{})", "controllers.New(jumpingClock{clock.RealClock{}})"},
}

// commonPatches are the patches for every run. They shorten the retry interval of sessions to fit a short run.
var commonPatches = slices.Concat(clocks, []patch{{"lock/internal/session/manager.go", "< retryInterval", "< time.Second"}})

// overlay is sources.Write for this package's patches.
func overlay(tree, dir string, patches []patch) (flag string, err error) {
	converted := make([]sources.Patch, len(patches))
	for i, p := range patches {
		converted[i] = sources.Patch{File: p.file, Old: p.old, New: p.new}
	}
	return sources.Write(tree, dir, converted)
}
