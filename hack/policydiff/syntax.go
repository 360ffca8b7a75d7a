package policydiff

import (
	"errors"
	"reflect"

	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/debug"
	"github.com/google/cel-go/parser"

	"github.com/distlock-dev/distlock/internal/policysource"
)

func unparse(tree ast.Expr) (string, error) {
	return parser.Unparse(tree, ast.NewSourceInfo(nil), parser.WrapOnOperators())
}

// haveEqualTrees reports whether two policies differ at most in the spelling of their expressions.
func haveEqualTrees(a, b manifest) (bool, error) {
	asTree := func(_, expression string) (string, error) {
		tree, err := policysource.Parse(expression)
		if err != nil {
			return "", err
		}
		return debug.ToDebugString(tree), nil
	}
	a, errA := a.withExpressions(asTree)
	b, errB := b.withExpressions(asTree)
	return reflect.DeepEqual(a, b), errors.Join(errA, errB)
}
