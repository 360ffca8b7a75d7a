package policydiff

// Equal outcomes prove a rewrite only if the requests reach every part of the policy. This file measures that by omitting one
// operand of && or || at a time. The policy is compiled once, with each operand passed through a function. An evaluation first
// records which operands have decided their operator, and is then repeated without each of them.

import (
	"context"
	"fmt"
	"reflect"

	celgo "github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/operators"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/policysource"
)

const noOperand = -1

type operand struct {
	place, text string
	// neutral is the value that has the same effect as omitting the operand.
	neutral types.Bool
}

// probe observes and omits the operands of one policy, which it identifies by their index.
type probe struct {
	operands []operand
	omitted  int
	decisive sets.Set[int]
}

// reach is what some requests have not exercised in a policy.
type reach struct {
	operands int
	// survivors are the operands whose omission has changed no outcome.
	survivors []operand
	// unviolated has the indexes of the validations that no request has violated.
	unviolated []int
}

func measureReach(ctx context.Context, m manifest, requests []request) (reach, error) {
	p := &probe{}
	probed, err := m.withExpressions(p.instrument)
	if err != nil {
		return reach{}, err
	}
	e, err := compileOrdered(probed, p.function())
	if err != nil {
		return reach{}, err
	}
	noticed, violated := sets.New[int](), sets.New[int]()
	for _, r := range requests {
		p.omitted = noOperand
		p.decisive = sets.New[int]()
		whole := e.evaluate(ctx, r)
		violated.Insert(e.violated...)
		for id := range p.decisive.Difference(noticed) {
			p.omitted = id
			if !reflect.DeepEqual(e.evaluate(ctx, r), whole) {
				noticed.Insert(id)
			}
		}
	}
	result := reach{operands: len(p.operands)}
	for id, o := range p.operands {
		if !noticed.Has(id) {
			result.survivors = append(result.survivors, o)
		}
	}
	for i := range m.Validations {
		if !violated.Has(i) {
			result.unviolated = append(result.unviolated, i)
		}
	}
	return result, nil
}

// function declares operand(id, value). It also receives an error, which an omission hides like any other value.
func (p *probe) function() celgo.EnvOption {
	observe := func(index, value ref.Val) ref.Val {
		id := int(index.(types.Int))
		neutral := p.operands[id].neutral
		if id == p.omitted {
			return neutral
		}
		if value != neutral {
			p.decisive.Insert(id)
		}
		return value
	}
	return celgo.Function("operand", celgo.Overload("operand", []*celgo.Type{celgo.IntType, celgo.BoolType}, celgo.BoolType,
		celgo.BinaryBinding(observe), celgo.OverloadIsNonStrict()))
}

// instrument passes each operand in an expression through the function operand.
func (p *probe) instrument(place, expression string) (string, error) {
	tree, err := policysource.Parse(expression)
	if err != nil {
		return "", err
	}
	first := len(p.operands)
	var nodes []ast.Expr
	ast.PostOrderVisit(tree, ast.NewExprVisitor(func(x ast.Expr) {
		operator := x.AsCall().FunctionName()
		if operator != operators.LogicalAnd && operator != operators.LogicalOr {
			return
		}
		for _, arg := range x.AsCall().Args() {
			isPartOfChain := arg.AsCall().FunctionName() == operator
			if isPartOfChain {
				continue
			}
			text, _ := unparse(arg) // an error recurs for the whole tree
			p.operands = append(p.operands, operand{place: place, text: text, neutral: operator == operators.LogicalAnd})
			nodes = append(nodes, arg)
		}
	}))
	for i, node := range nodes {
		node.SetKindCase(build.NewCall(0, "operand", build.NewLiteral(0, types.Int(first+i)), shallowCopy(node)))
	}
	return unparse(tree)
}

// shallowCopy returns a new node that has the same children.
func shallowCopy(x ast.Expr) ast.Expr {
	result := build.NewUnspecifiedExpr(0)
	result.SetKindCase(x)
	return result
}

// String returns the place and the beginning of the operand.
func (o operand) String() string { return fmt.Sprintf("%s: %.160s", o.place, o.text) }
