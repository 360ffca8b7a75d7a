package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// modules has the folders of all modules, the main one first.
var modules = []string{".", "examples", "test/performance", "test/e2e/fence", "test/chaos/linearizability"}

// racy has the packages in which goroutines of the product share data. They are tested with
// -race, which makes tests several times as slow.
var racy = []string{"controllers", "controllers/internal/metrics", "controllers/internal/queue", "lock", "cmd/kubectl-distlock", "fence", "internal/gate", "internal/protocol", "internal/testing/podrunner", "internal/testing/process"}

// testPackage is a package with tests.
type testPackage struct {
	name   string // its folder in the source tree
	module string // the folder of its module
	binary string // the program with its tests
	args   []string
	// compiled waits until the binary is there.
	compiled func() error
}

// list returns the wanted packages that have tests. Those that take longest come first.
// Their binaries will be in the given folder.
func list(ctx context.Context, wanted []string, binaries string) (all []testPackage, err error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for _, module := range modules {
		found, err := output(ctx, module, "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}", "./...")
		if err != nil {
			return nil, err
		}
		for dir := range strings.FieldsSeq(found) {
			name, err := filepath.Rel(root, dir)
			if err != nil {
				return nil, err
			}
			if len(wanted) > 0 && !slices.Contains(wanted, name) {
				continue
			}
			p := testPackage{name: name, module: module, binary: filepath.Join(binaries, module, path.Base(name)+".test"), compiled: func() error { return nil }}
			if name == "test/chaos/linearizability" {
				p.args = []string{"-test.skip=WhileEverythingFails"} // make faults runs this test
			}
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b testPackage) int { return place(a.name) - place(b.name) })
	return all, nil
}

// compile compiles all packages, and links the tests of the first package, which can then
// run. The others are linked while tests run, with the processor time that these leave.
// With the race detector, tests leave none. Then all are linked first.
func compile(ctx context.Context, packages []testPackage) error {
	if *race {
		isRacy := func(p testPackage) bool { return slices.Contains(racy, p.name) }
		return errors.Join(
			link(ctx, slices.DeleteFunc(slices.Clone(packages), func(p testPackage) bool { return !isRacy(p) }), "env", "CGO_ENABLED=1", "go", "test", "-race"),
			link(ctx, slices.DeleteFunc(slices.Clone(packages), isRacy), "go", "test"))
	}
	err := inModules(ctx, packages, func(string) []string { return []string{"go", "list", "-export", "-test"} })
	if err != nil {
		return err
	}
	first := packages[:min(atOnce(), len(packages))]
	others := packages[len(first):]
	if err := link(ctx, first, "go", "test"); err != nil {
		return err
	}
	linked := sync.OnceValue(func() error {
		err := link(ctx, others, "nice", "-n", "19", "go", "test")
		if err != nil {
			say("%v", err)
		}
		return err
	})
	for i := range others {
		others[i].compiled = linked
	}
	go func() { _ = linked() }()
	return nil
}

// link links the binaries of tests. Each is named after the last folder of its package, so
// two packages of a module must not have the same last folder. Without the tables for
// debuggers, it takes half as long. `make lint` vets the tests.
func link(ctx context.Context, packages []testPackage, test ...string) error {
	return inModules(ctx, packages, func(module string) []string {
		to := filepath.Dir(packages[slices.IndexFunc(packages, func(p testPackage) bool { return p.module == module })].binary)
		return slices.Concat(test, []string{"-c", "-vet=off", "-ldflags=-s -w", "-o", to + "/"})
	})
}

// inModules runs a command in each module. The packages of the module are its last
// arguments.
func inModules(ctx context.Context, packages []testPackage, command func(module string) []string) error {
	for _, module := range modules {
		var there []string
		for _, p := range packages {
			if p.module == module {
				relative, err := filepath.Rel(module, p.name)
				if err != nil {
					return err
				}
				there = append(there, "./"+relative)
			}
		}
		if len(there) == 0 {
			continue
		}
		if _, err := output(ctx, module, slices.Concat(command(module), there)...); err != nil {
			return err
		}
	}
	return nil
}

// output runs a command in a folder and returns what it prints.
func output(ctx context.Context, dir string, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s, in %s: %w\n%s", strings.Join(command, " "), dir, err, stderr.Bytes())
	}
	return strings.TrimSpace(stdout.String()), nil
}
