package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/process"
)

// atOnce returns how many packages run at the same time. With one more, two cores would leave
// no time to renew leases.
func atOnce() int {
	if *race {
		return 2
	}
	return 3
}

// long has the packages that take longest. They begin first.
var long = []string{
	"controllers", "lock", "test/chaos/fleet", "test/chaos/sweep", "test/chaos/soak", "test/integration/docs", "test/integration/policy", "cmd/kubectl-distlock", "examples",
	"test/chaos/restart", "test/integration/rbac", "test/e2e/upgrade",
}

// runAll runs the packages, and prints the result of each when it has ended.
func runAll(ctx context.Context, packages []testPackage) (passed int, err error) {
	var failed []string
	var mu sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, atOnce())
	for _, p := range packages {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			begun := time.Now()
			r, err := p.run(ctx)
			mu.Lock()
			defer mu.Unlock()
			r.tell(p.name, time.Since(begun), err)
			if err != nil {
				failed = append(failed, p.name)
			} else {
				passed++
			}
		})
	}
	running.Wait()
	if len(failed) > 0 {
		return passed, fmt.Errorf("failed: %s", strings.Join(failed, " "))
	}
	return passed, context.Cause(ctx)
}

// place returns the place of a package in the order in which they begin.
func place(name string) int {
	if i := slices.Index(long, name); i >= 0 {
		return i
	}
	return len(long)
}

// event is a line that `go tool test2json` prints.
type event struct {
	Action  string
	Test    string
	Elapsed float64
	Output  string
}

// report is the result of a package.
type report struct {
	output  map[string]*strings.Builder // by test; "" has the output that belongs to no test
	failed  []string
	skipped []string
	ended   []event
	worked  time.Duration // processor time, including that of the control plane
}

// run runs the tests in their folder. When ctx ends they are killed.
func (p testPackage) run(ctx context.Context) (report, error) {
	r := report{output: map[string]*strings.Builder{}}
	if err := p.compiled(); err != nil {
		return r, err
	}
	command := slices.Concat([]string{"tool", "test2json", "-t", p.binary, "-test.v=test2json", "-test.timeout=20m", "-test.paniconexit0", "-test.run=" + *only}, p.args)
	cmd := exec.Command("go", command...) //nolint:noctx // package process ends it
	cmd.Dir, cmd.Stderr = p.name, os.Stderr
	events, to, err := os.Pipe()
	if err != nil {
		return r, err
	}
	defer func() { _ = events.Close() }()
	cmd.Stdout = to
	child, err := process.Start(cmd)
	if err := errors.Join(err, to.Close()); err != nil {
		return r, err
	}
	defer context.AfterFunc(ctx, child.Kill)()
	r.read(events)
	code := child.ExitCode()
	r.worked = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if code != 0 || len(r.failed) > 0 {
		return r, fmt.Errorf("exit code %d", code)
	}
	return r, nil
}

func (r *report) read(events io.Reader) {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var e event
		if json.Unmarshal(line, &e) == nil {
			r.see(e)
		}
	}
}

func (r *report) see(e event) {
	switch {
	case e.Action == "output":
		if r.output[e.Test] == nil {
			r.output[e.Test] = &strings.Builder{}
		}
		r.output[e.Test].WriteString(e.Output)
	case e.Test == "":
	case e.Action == "fail":
		r.failed = append(r.failed, e.Test)
	case e.Action == "skip":
		r.skipped = append(r.skipped, e.Test)
	}
	if e.Test != "" && e.Elapsed > 0 {
		r.ended = append(r.ended, e)
	}
}

// unusual is in seconds. A test that takes longer is always named: probably, something in it stood still.
const unusual = 150

// tell prints a line, and more if something has failed or was skipped.
func (r *report) tell(name string, took time.Duration, err error) {
	verdict := "ok  "
	if err != nil {
		verdict = "FAIL"
	}
	fmt.Printf("%s %-24s %4.0f s, of processors %4.0f s\n", verdict, name, took.Seconds(), r.worked.Seconds())
	slices.SortFunc(r.ended, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for i, e := range r.ended {
		if i >= *slowest && e.Elapsed < unusual {
			break
		}
		fmt.Printf("     %-75s %4.0f s\n", e.Test, e.Elapsed)
	}
	tests := r.skipped
	if err != nil {
		tests = slices.Concat(r.failed, []string{""})
	}
	for _, test := range tests {
		if r.output[test] != nil {
			fmt.Print(r.output[test])
		}
	}
}
