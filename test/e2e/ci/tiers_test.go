// Package ci tests the scripts that run the tests.
package ci

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// recordingGo is a stand-in for go that compiles nothing. For each call of go test, it records the directories of the
// packages and the flags.
const recordingGo = `#!/usr/bin/env bash
case "$*" in
"test "*)
  module=$3 flags=() packages=()
  for argument in "${@:4}"; do
    if [[ $argument == -* ]]; then flags+=("$argument"); else packages+=("$argument"); fi
  done
  echo $("$REAL_GO" list -C "$module" -find -f '{{.Dir}}' "${packages[@]}") "${flags[*]}" >"$(mktemp "$CALLS/XXXXXX")"
  ;;
*" -export "*) ;;
"build -o "*) printf '#!/bin/sh\n' >"$3" && chmod +x "$3" ;;
"list -C "* | "list -f "*) exec "$REAL_GO" "$@" ;;
esac
`

// goTest is one call of go test.
type goTest struct {
	directories []string
	flags       map[string]string
}

func (g goTest) selects(directory, test string) bool {
	matches := func(flag string) bool { return regexp.MustCompile(g.flags[flag]).MatchString(test) }
	if !slices.Contains(g.directories, directory) {
		return false
	}
	isSkipped := g.flags["-skip"] != "" && matches("-skip")
	return matches("-run") && !isSkipped
}

// callsOf returns how hack/test.sh calls go test for some tiers.
func callsOf(t *testing.T, regroup string, tiers ...string) (calls []goTest) {
	t.Helper()
	realGo, err := exec.LookPath("go")
	fixture.Must(t, err)
	programs := t.TempDir()
	records := t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(programs, "go"), []byte(recordingGo), 0o700))
	for _, tier := range tiers {
		cmd := exec.CommandContext(t.Context(), filepath.Join(env.Root(t), "hack", "test.sh"), tier)
		cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), "REAL_GO="+realGo, "CALLS="+records, "REGROUP="+regroup, "RACE=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("tier %s: %v\n%s", tier, err, out)
		}
	}
	files, err := filepath.Glob(filepath.Join(records, "*"))
	fixture.Must(t, err)
	for _, file := range files {
		record, err := os.ReadFile(file)
		fixture.Must(t, err)
		call := goTest{flags: map[string]string{}}
		for word := range strings.FieldsSeq(string(record)) {
			if strings.HasPrefix(word, "-") {
				flag, value, _ := strings.Cut(word, "=")
				call.flags[flag] = value
			} else {
				call.directories = append(call.directories, word)
			}
		}
		calls = append(calls, call)
	}
	return calls
}

var (
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
	// hasOwnTarget matches the tests that make e2e, test-ecosystem, recovery, soak and faults run.
	hasOwnTarget = regexp.MustCompile(`/test/(e2e/containers|ecosystem|chaos/recovery|chaos/soak)\b|/TestLinearizability_UnderAllFaults|/linearizability/TestBusySemaphore_`)
)

// allTests returns the names of the tests that a tier must run, by directory.
func allTests(t *testing.T) map[string][]string {
	t.Helper()
	tests := map[string][]string{}
	fixture.Must(t, filepath.WalkDir(env.Root(t), func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(file)
		directory := filepath.Dir(file)
		for _, found := range testFunction.FindAllSubmatch(source, -1) {
			if name := string(found[1]); !hasOwnTarget.MatchString(directory + "/" + name) {
				tests[directory] = append(tests[directory], name)
			}
		}
		return err
	}))
	return tests
}

// However the tiers are grouped, one of them runs each test. Each has a timeout, after which go test names a test that
// hangs.
func TestTiers_RunEveryTestWithTimeout(t *testing.T) {
	tests := allTests(t)
	if len(tests) == 0 {
		t.Fatal("no tests found")
	}
	weekly := callsOf(t, "0", "weekly")
	for name, c := range map[string]struct {
		regroup string
		tiers   []string
	}{
		"test-all":           {regroup: "0", tiers: []string{"all"}},
		"regrouped test-all": {regroup: "1", tiers: []string{"all"}},
		"full run of CI":     {regroup: "1", tiers: []string{"fast", "integration", "slow", "virtual"}},
	} {
		t.Run(name, func(t *testing.T) {
			calls := slices.Concat(callsOf(t, c.regroup, c.tiers...), weekly)
			for _, call := range calls {
				if timeout := call.flags["-timeout"]; timeout == "0" {
					t.Errorf("the tests in %v have no timeout", call.directories)
				}
			}
			for directory, names := range tests {
				omitted := slices.DeleteFunc(slices.Clone(names), func(test string) bool {
					return slices.ContainsFunc(calls, func(call goTest) bool { return call.selects(directory, test) })
				})
				if len(omitted) > 0 {
					t.Errorf("no tier runs %d tests in %s, such as %s", len(omitted), directory, omitted[0])
				}
			}
		})
	}
}
