package policysource

// An expander inlines definitions in the syntax tree, so an argument never needs parentheses. A parameter stands for the
// expression of its argument, which is therefore evaluated at each use. cel.bind evaluates a value once. The API server lacks that
// macro, so it becomes a loop over a list of one item.

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/operators"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/parser"
)

var (
	// loopMacros are the macros whose first argument declares a variable.
	loopMacros = []string{"all", "exists", "exists_one", "filter", "map", "optMap", "optFlatMap", "sortBy"}
	// predeclaredNames are the API server's inputs, the namespaces of its functions, and types.
	predeclaredNames = []string{
		"object", "oldObject", "request", "variables", "authorizer", "namespaceObject",
		"format", "jsonpatch", "lists", "optional", "sets", "strings",
		"bool", "int", "list", "map", "string",
	}
	// predeclaredFunctions are the functions without a receiver that a policy can call.
	predeclaredFunctions = []string{"bool", "double", "duration", "dyn", "has", "int", "size", "string", "timestamp", "type"}
)

var build = ast.NewExprFactory()

// scope is what the identifiers in an expression refer to.
type scope struct {
	library library
	// locals has the replacement of each parameter and loop variable.
	locals map[string]ast.Expr
}

type expander struct {
	library library
	used    map[Definition]bool
	// Each result of the definition altered is passed through the expression alteration.
	altered    Definition
	alteration ast.Expr

	loopVariables []string      // of the enclosing loops
	inlining      []*definition // the enclosing definitions, outermost first
	problems      []error
}

func newExpander(l library) *expander {
	return &expander{library: l, used: map[Definition]bool{}}
}

// expand returns the indented text of an expression without definitions.
func (e *expander) expand(tree ast.Expr) (string, error) {
	e.problems = nil
	expanded := e.rewrite(tree, scope{library: e.library})
	if len(e.problems) > 0 {
		return "", errors.Join(e.problems...)
	}
	line, err := parser.Unparse(expanded, ast.NewSourceInfo(nil), parser.WrapOnOperators())
	if err != nil {
		return "", err
	}
	return layout(line, ""), nil
}

func (e *expander) reject(format string, args ...any) {
	problem := fmt.Errorf(format, args...)
	if len(e.inlining) > 0 {
		d := e.inlining[len(e.inlining)-1]
		problem = fmt.Errorf("in %s of %s: %w", d.Name, d.File, problem)
	}
	e.problems = append(e.problems, problem)
}

func (e *expander) rewrite(x ast.Expr, s scope) ast.Expr {
	switch x.Kind() {
	case ast.IdentKind:
		return e.rewriteIdentifier(x, s)
	case ast.CallKind:
		return e.rewriteCall(x.AsCall(), s)
	case ast.SelectKind:
		return build.NewSelect(0, e.rewrite(x.AsSelect().Operand(), s), x.AsSelect().FieldName())
	case ast.ListKind:
		return build.NewList(0, e.rewriteAll(x.AsList().Elements(), s), x.AsList().OptionalIndices())
	case ast.MapKind:
		var entries []ast.EntryExpr
		for _, item := range x.AsMap().Entries() {
			entry := item.AsMapEntry()
			entries = append(entries, build.NewMapEntry(0, e.rewrite(entry.Key(), s), e.rewrite(entry.Value(), s), entry.IsOptional()))
		}
		return build.NewMap(0, entries)
	case ast.StructKind:
		var fields []ast.EntryExpr
		for _, item := range x.AsStruct().Fields() {
			field := item.AsStructField()
			fields = append(fields, build.NewStructField(0, field.Name(), e.rewrite(field.Value(), s), field.IsOptional()))
		}
		return build.NewStruct(0, x.AsStruct().TypeName(), fields)
	case ast.LiteralKind, ast.ComprehensionKind, ast.UnspecifiedExprKind: // without macros, the parser returns only literals of these
	}
	return x
}

func (e *expander) rewriteAll(items []ast.Expr, s scope) []ast.Expr {
	var rewritten []ast.Expr
	for _, x := range items {
		rewritten = append(rewritten, e.rewrite(x, s))
	}
	return rewritten
}

func (e *expander) rewriteIdentifier(x ast.Expr, s scope) ast.Expr {
	name := x.AsIdent()
	if replacement, isLocal := s.locals[name]; isLocal {
		return replacement
	}
	if d, isDefined := s.library[name]; isDefined {
		return e.inline(d, nil)
	}
	if !slices.Contains(predeclaredNames, name) {
		e.reject("%s is not defined", name)
	}
	return x
}

func (e *expander) rewriteCall(call ast.CallExpr, s scope) ast.Expr {
	name, args := call.FunctionName(), call.Args()
	if !call.IsMemberFunction() {
		if d, isDefined := s.library[name]; isDefined {
			return e.inline(d, e.rewriteAll(args, s))
		}
		isOperator := !signaturePattern.MatchString(name)
		if !isOperator && !slices.Contains(predeclaredFunctions, name) {
			e.reject("%s is not defined", name)
		}
		return build.NewCall(0, name, e.rewriteAll(args, s)...)
	}
	switch {
	case name == "bind" && call.Target().AsIdent() == "cel" && len(args) == 3:
		variable, value, body := args[0], args[1], args[2:]
		values := build.NewList(0, []ast.Expr{e.rewrite(value, s)}, nil)
		results := e.loop("map", values, variable, body, s)
		return build.NewCall(0, operators.Index, results, build.NewLiteral(0, types.IntZero))
	case slices.Contains(loopMacros, name) && len(args) > 1:
		variable, body := args[0], args[1:]
		return e.loop(name, e.rewrite(call.Target(), s), variable, body, s)
	}
	return build.NewMemberCall(0, name, e.rewrite(call.Target(), s), e.rewriteAll(args, s)...)
}

// loop returns the call of a macro. It renames the variable if that would hide a name which an argument or a definition may use.
func (e *expander) loop(macro string, target, variable ast.Expr, body []ast.Expr, s scope) ast.Expr {
	name := variable.AsIdent()
	for slices.Contains(e.loopVariables, name) || slices.Contains(predeclaredNames, name) {
		name += "_"
	}
	renamed := build.NewIdent(0, name)
	inner := scope{library: s.library, locals: map[string]ast.Expr{}}
	maps.Copy(inner.locals, s.locals)
	inner.locals[variable.AsIdent()] = renamed

	e.loopVariables = append(e.loopVariables, name)
	args := append([]ast.Expr{renamed}, e.rewriteAll(body, inner)...)
	e.loopVariables = e.loopVariables[:len(e.loopVariables)-1]
	return build.NewMemberCall(0, macro, target, args...)
}

// inline returns the body of a definition for arguments that are already expanded.
func (e *expander) inline(d *definition, args []ast.Expr) ast.Expr {
	if slices.Contains(e.inlining, d) {
		e.reject("%s is recursive, which CEL cannot express", d.Name)
		return d.body
	}
	if len(args) != len(d.parameters) {
		e.reject("%s has the parameters %v, but got %d arguments", d.Name, d.parameters, len(args))
		return d.body
	}
	inner := scope{library: d.library, locals: map[string]ast.Expr{}}
	for i, parameter := range d.parameters {
		inner.locals[parameter] = args[i]
	}
	e.used[d.Definition] = true

	e.inlining = append(e.inlining, d)
	result := e.rewrite(d.body, inner)
	e.inlining = e.inlining[:len(e.inlining)-1]
	if d.Definition == e.altered {
		return e.rewrite(e.alteration, scope{locals: map[string]ast.Expr{"result": result}})
	}
	return result
}
