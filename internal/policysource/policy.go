package policysource

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// HeaderPrefix is how each generated manifest begins.
const HeaderPrefix = "# Generated from policies/"

const namePrefix = "distlock-"

// Policy is an admission policy and its binding.
type Policy struct {
	// Name is the name of both objects without the prefix distlock-, such as gate-jobs.
	Name string
	// Manifest has both objects in YAML, without comments or definitions.
	Manifest []byte
	// Uses lists the definitions that the manifest contains.
	Uses []Definition

	file    string
	library library
	objects []*yaml.Node
}

func (p *Policy) generate() (err error) {
	e := newExpander(p.library)
	p.Manifest, err = p.render(e)
	p.Uses = slices.SortedFunc(maps.Keys(e.used), compareDefinitions)
	return err
}

// WithAltered returns the manifest that the policy would have if a definition had another result. That result is an expression in
// which the identifier "result" stands for the true one. A test can thereby check that it depends on the definition.
//
// It fails if the expression is invalid.
func (p *Policy) WithAltered(d Definition, expression string) ([]byte, error) {
	tree, err := Parse(expression)
	if err != nil {
		return nil, err
	}
	e := newExpander(p.library)
	e.altered = d
	e.alteration = tree
	return p.render(e)
}

func (p *Policy) render(e *expander) ([]byte, error) {
	out := bytes.NewBufferString(HeaderPrefix + p.file + " by make manifests. Do not edit.\n")
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	encoder.CompactSeqIndent()
	for _, object := range p.objects {
		expanded, err := expandNode(e, object)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.file, err)
		}
		if err := encoder.Encode(expanded); err != nil {
			return nil, err
		}
	}
	if err := encoder.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// expandNode returns a copy of a node without aliases and comments, in which each expression is expanded.
func expandNode(e *expander, node *yaml.Node) (*yaml.Node, error) {
	node = cmp.Or(node.Alias, node)
	result := &yaml.Node{Kind: node.Kind, Style: node.Style, Tag: node.Tag, Value: node.Value}
	for i, child := range node.Content {
		expand := expandNode
		isValue := node.Kind == yaml.MappingNode && i%2 == 1
		if isValue && slices.Contains([]string{"expression", "messageExpression"}, node.Content[i-1].Value) {
			expand = expandExpression
		}
		expanded, err := expand(e, child)
		if err != nil {
			return nil, err
		}
		result.Content = append(result.Content, expanded)
	}
	return result, nil
}

func expandExpression(e *expander, node *yaml.Node) (*yaml.Node, error) {
	tree, err := parseNode(node)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", node.Line, err)
	}
	text, err := e.expand(tree)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", node.Line, err)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.LiteralStyle, Tag: "!!str", Value: text}, nil
}
