package policysource

import (
	"errors"
	"regexp"

	"github.com/google/cel-go/common"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/parser"
	"go.yaml.in/yaml/v3"
)

// Parse returns the syntax tree of a CEL expression, or its syntax errors.
// It keeps each macro as an ordinary call, so that the tree can be printed again.
func Parse(expression string) (ast.Expr, error) {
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

var commentPattern = regexp.MustCompile(`(^|\s)//`)

// parseNode parses the expression in a YAML scalar. It rejects the ways in which YAML would silently change its meaning.
func parseNode(node *yaml.Node) (ast.Expr, error) {
	if node.Kind != yaml.ScalarNode || node.Style&yaml.TaggedStyle != 0 || node.Anchor != "" {
		return nil, errors.New("YAML interprets a leading !, &, *, [ or {; write the expression after |")
	}
	if node.Style != yaml.LiteralStyle && commentPattern.MatchString(node.Value) {
		return nil, errors.New("YAML joins these lines, so the comment would hide the rest; write the expression after |")
	}
	return Parse(node.Value)
}
