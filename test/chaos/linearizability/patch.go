package linearizability

import (
	_ "embed" // what is added to the product
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// overlay writes patched copies of files into dir, and returns the -overlay flag for go build. It fails if a patch no
// longer applies.
func overlay(tree, dir string, patches []patch) (flag string, err error) {
	files := map[string]string{}
	for _, p := range patches {
		text, changed := files[p.file]
		if p.old != "" && !changed {
			original, err := os.ReadFile(filepath.Join(tree, p.file))
			if err != nil {
				return "", err
			}
			text = string(original)
		}
		if n := strings.Count(text, p.old); p.old != "" && n != 1 {
			return "", fmt.Errorf("%s has %d times: %s", p.file, n, p.old)
		}
		files[p.file] = strings.Replace(text, p.old, p.new, 1)
	}
	replace := map[string]string{}
	for file, text := range files {
		copied := filepath.Join(dir, strings.ReplaceAll(file, "/", "_")+".txt") // a .go file in bin/ would break ./...
		if err := os.WriteFile(copied, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(tree, file)] = copied
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return "-overlay=" + path, os.WriteFile(path, list, 0o600)
}
