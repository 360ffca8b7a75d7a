package remedy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// followedElsewhere has the remedies that a test carries out without naming them, because it needs another program or
// a whole installation. The value is that test.
var followedElsewhere = map[string]string{
	"UseKueueDefault": "TestKueue_JobNeedsBothItsLockAndQuota",
	"ReinstallGate":   "TestAdoption_PoliciesDeletedAndRestored",
	"RepairStatus":    "TestMalformedStatus_AlreadyStored_Slow",
	"AskForScope":     "TestScope_EnterAndLeave",
}

// source is a parsed file of the repository.
type source struct {
	*ast.File
	path string
}

// parse returns the tests or the other Go files under some directories of the repository.
func parse(t *testing.T, tests bool, dirs ...string) (files []source) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") != tests {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			files = append(files, source{file, path})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// nameOf returns the last identifier of an expression such as a or p.a, or "".
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// Each remedy is the first argument of a test's follow, or the remedy of a case in a test's table.
func TestRemedies_AreFollowed(t *testing.T) {
	followed, tests := map[string]bool{}, map[string]bool{}
	for _, file := range parse(t, true, "cmd", "controllers", "internal", "test") {
		for node := range ast.Preorder(file.File) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				tests[n.Name.Name] = true
			case *ast.CallExpr:
				if nameOf(n.Fun) == "follow" && len(n.Args) > 0 {
					followed[nameOf(n.Args[0])] = true
				}
			case *ast.KeyValueExpr:
				if nameOf(n.Key) == "remedy" {
					followed[nameOf(n.Value)] = true
				}
			}
		}
	}
	for _, file := range parse(t, false, "internal/remedy") {
		for node := range ast.Preorder(file.File) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || nameOf(spec.Type) != "Remedy" {
				continue
			}
			if name := spec.Names[0].Name; !followed[name] && !tests[followedElsewhere[name]] {
				t.Errorf("no test carries out remedy.%s: add it to controllers/internal/simulation/remedy_test.go or internal/doctor/doctor_test.go", name)
			}
		}
	}
}

var (
	word = regexp.MustCompile(`[a-z]{2}`)
	// instruction matches a sentence or clause that begins with an imperative.
	instruction = regexp.MustCompile(`(?i)(?:[.;:]|, or|, then) (?:add|apply|check|correct|create|delete|fix|raise|recreate|remove|run|set|stop|use) |kubectl `)
)

// Advice can't bypass this package: neither as the remedy of a finding, nor inside the text of an event or diagnosis.
func TestRemedies_AreDeclaredHere(t *testing.T) {
	for _, file := range parse(t, false, "controllers/internal/report", "internal/diagnosis", "internal/doctor", "internal/inspect") {
		for node := range ast.Preorder(file.File) {
			if text := literalIn(remedyIn(node), word); text != "" {
				t.Errorf("%s: declare the remedy %s in package remedy", file.path, text)
			}
		}
	}
	for _, file := range parse(t, false, "controllers/internal/report", "internal/diagnosis") {
		if text := literalIn(file.File, instruction); text != "" {
			t.Errorf("%s: declare the advice in %s in package remedy", file.path, text)
		}
	}
}

// remedyIn returns the expression that a node makes the remedy of a finding, or nil.
func remedyIn(node ast.Node) ast.Node {
	switch n := node.(type) {
	case *ast.KeyValueExpr:
		if nameOf(n.Key) == "Remedy" {
			return n.Value
		}
	case *ast.AssignStmt:
		if slices.Contains([]string{"Remedy", "advice"}, nameOf(n.Lhs[0])) {
			return n.Rhs[0]
		}
	case *ast.CallExpr:
		if slices.Contains([]string{"problemf", "warnf"}, nameOf(n.Fun)) {
			return n.Args[1]
		}
	case *ast.CompositeLit:
		mayBeProblem := len(n.Elts) == 3 && (n.Type == nil || nameOf(n.Type) == "Problem")
		if mayBeProblem && token.IsExported(nameOf(n.Elts[0])) {
			return n.Elts[2]
		}
	}
	return nil
}

// literalIn returns the first string literal under a node that matches a pattern, or "".
func literalIn(root ast.Node, pattern *regexp.Regexp) string {
	if root == nil {
		return ""
	}
	for node := range ast.Preorder(root) {
		if literal, ok := node.(*ast.BasicLit); ok && pattern.MatchString(literal.Value) {
			return literal.Value
		}
	}
	return ""
}
