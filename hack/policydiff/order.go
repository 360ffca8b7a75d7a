package policydiff

// CEL visits the keys of a map in a random order. So if an object has several mistakes of one kind, a policy can name any of them,
// and two evaluations of the same policy can differ. The comparison therefore makes each loop visit a map's keys in sorted order.

import (
	"slices"

	celgo "github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"

	"github.com/distlock-dev/distlock/internal/policysource"
)

var (
	build      = ast.NewExprFactory()
	loopMacros = []string{"all", "exists", "exists_one", "filter", "map"}
	anyType    = celgo.TypeParamType("T")
)

// inOrderFunction declares inOrder(range), which is the sorted keys of a map, and any other value as it is.
var inOrderFunction = celgo.Function("inOrder",
	celgo.Overload("in_order", []*celgo.Type{anyType}, anyType, celgo.UnaryBinding(inOrder)))

func inOrder(value ref.Val) ref.Val {
	entries, isMap := value.(traits.Mapper)
	if !isMap {
		return value
	}
	var keys []string
	for iterator := entries.Iterator(); iterator.HasNext() == types.True; {
		keys = append(keys, iterator.Next().Value().(string))
	}
	slices.Sort(keys)
	return types.NewStringList(types.DefaultTypeAdapter, keys)
}

// withOrderedLoops passes the range of each loop through inOrder.
func withOrderedLoops(_, expression string) (string, error) {
	tree, err := policysource.Parse(expression)
	if err != nil {
		return "", err
	}
	ast.PostOrderVisit(tree, ast.NewExprVisitor(func(x ast.Expr) {
		call := x.AsCall()
		if call.IsMemberFunction() && slices.Contains(loopMacros, call.FunctionName()) {
			ordered := build.NewCall(0, "inOrder", call.Target())
			x.SetKindCase(build.NewMemberCall(0, call.FunctionName(), ordered, call.Args()...))
		}
	}))
	return unparse(tree)
}

// compileOrdered is compile for a policy that gives the same outcome each time.
func compileOrdered(m manifest, functions ...celgo.EnvOption) (*evaluator, error) {
	ordered, err := m.withExpressions(withOrderedLoops)
	if err != nil {
		return nil, err
	}
	return compile(ordered, append(functions, inOrderFunction)...)
}
