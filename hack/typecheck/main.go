// Command typecheck reads the output of go list -deps -json, and type-checks those packages from source.
// That finds the errors that go build would, in a fraction of the time that it takes with a cold cache.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
)

// listedPackage is a package as go list describes it.
type listedPackage struct {
	ImportPath, Dir string
	Standard        bool
	GoFiles         []string
	ImportMap       map[string]string
	Name            string
}

type importer func(path string) (*types.Package, error)

// Import implements types.Importer.
func (f importer) Import(path string) (*types.Package, error) { return f(path) }

func main() {
	if err := checkAll(json.NewDecoder(os.Stdin)); err != nil {
		fmt.Fprintln(os.Stderr, "typecheck:", err)
		os.Exit(1)
	}
}

// checkAll relies on go list to print a package after its dependencies.
func checkAll(list *json.Decoder) error {
	if !list.More() {
		return errors.New("no packages on standard input")
	}
	checked, positions := map[string]*types.Package{"unsafe": types.Unsafe}, token.NewFileSet()
	for list.More() {
		var p listedPackage
		err := list.Decode(&p)
		generatedMain := p.Name == "main" && strings.HasSuffix(p.ImportPath, ".test")
		if err == nil && !generatedMain && checked[p.ImportPath] == nil {
			checked[p.ImportPath], err = check(p, checked, positions)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func check(p listedPackage, checked map[string]*types.Package, positions *token.FileSet) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{IgnoreFuncBodies: p.Standard, Importer: importer(func(path string) (*types.Package, error) {
		if found := checked[cmp.Or(p.ImportMap[path], path)]; found != nil {
			return found, nil
		}
		return nil, errors.New("not listed")
	})}
	path, _, _ := strings.Cut(p.ImportPath, " ") // with -test, the name of the test binary follows
	return config.Check(path, positions, files, nil)
}
