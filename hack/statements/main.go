// Command statements reports Go statements that do more than one thing, and fails if it finds any. Its arguments are
// package patterns. It skips tests and generated files.
package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	log.SetFlags(0)
	paths, err := sourcesOf(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	failed := false
	for _, path := range paths {
		findings, err := check(path, nil)
		if err != nil {
			log.Fatal(err)
		}
		for _, finding := range findings {
			log.Print(finding)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// sourcesOf returns the Go files of the packages, for every platform.
func sourcesOf(patterns []string) ([]string, error) {
	const format = `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{range .IgnoredGoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	list := exec.Command("go", append([]string{"list", "-find", "-f", format}, patterns...)...) //nolint:noctx // it ends by itself
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", patterns, err)
	}
	var paths []string
	for line := range bytes.Lines(output) {
		path := strings.TrimSpace(string(line))
		if path != "" && !strings.HasSuffix(path, "_test.go") {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// check returns the findings in a file, each with its position. If source is nil, it reads the file.
func check(path string, source any) ([]string, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	var findings []string
	report := func(at ast.Node, advice string) {
		findings = append(findings, fmt.Sprintf("%s: %s", positions.Position(at.Pos()), advice))
	}
	for node := range ast.Preorder(file) {
		if assignsSeveralFields(node) {
			report(node, "assign one field per statement")
		}
		if assignsInHeader(node) {
			report(node, "move the assignment before the if statement")
		}
		if mixesOperators(node) {
			report(node, "name the operand that has &&")
		}
	}
	return findings, nil
}

// assignsSeveralFields reports whether node is like a.x, b = 1, 2.
func assignsSeveralFields(node ast.Node) bool {
	assignment, ok := node.(*ast.AssignStmt)
	if !ok || len(assignment.Rhs) == 1 {
		return false
	}
	for _, target := range assignment.Lhs {
		if _, isVariable := target.(*ast.Ident); !isVariable {
			return true
		}
	}
	return false
}

// assignsInHeader reports whether node is like if a = f(); a > 0 {}. The idiom that checks err is allowed.
func assignsInHeader(node ast.Node) bool {
	statement, ok := node.(*ast.IfStmt)
	if !ok {
		return false
	}
	assignment, ok := statement.Init.(*ast.AssignStmt)
	if !ok || assignment.Tok == token.DEFINE {
		return false
	}
	last, ok := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	return !ok || last.Name != "err"
}

// mixesOperators reports whether node is like a || b && c, with or without parentheses.
func mixesOperators(node ast.Node) bool {
	or, ok := node.(*ast.BinaryExpr)
	if !ok || or.Op != token.LOR {
		return false
	}
	for _, operand := range []ast.Expr{or.X, or.Y} {
		if inner, ok := ast.Unparen(operand).(*ast.BinaryExpr); ok && inner.Op == token.LAND {
			return true
		}
	}
	return false
}
