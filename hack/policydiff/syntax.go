package policydiff

import (
	"errors"
	"reflect"

	"github.com/google/cel-go/common"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/debug"
	"github.com/google/cel-go/parser"
)

// parse returns the syntax tree of an expression, in which each macro is an ordinary call.
func parse(expression string) (ast.Expr, error) {
	p, err := parser.NewParser(parser.EnableOptionalSyntax(true))
	if err != nil {
		return nil, err
	}
	tree, problems := p.Parse(common.NewTextSource(expression))
	if len(problems.GetErrors()) > 0 {
		return nil, errors.New(problems.ToDisplayString())
	}
	return tree.Expr(), nil
}

func unparse(tree ast.Expr) (string, error) {
	return parser.Unparse(tree, ast.NewSourceInfo(nil), parser.WrapOnOperators())
}

// haveEqualTrees reports whether two policies differ at most in the spelling of their expressions.
func haveEqualTrees(a, b manifest) (bool, error) {
	asTree := func(_, expression string) (string, error) {
		tree, err := parse(expression)
		if err != nil {
			return "", err
		}
		return debug.ToDebugString(tree), nil
	}
	a, errA := a.withExpressions(asTree)
	b, errB := b.withExpressions(asTree)
	return reflect.DeepEqual(a, b), errors.Join(errA, errB)
}
