package policysource

import (
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/google/cel-go/common/ast"
	"go.yaml.in/yaml/v3"
)

const libraryDir = "library"

// Definition identifies a named expression.
type Definition struct {
	// File is its path within the sources, or "Go" for one that is shared with Go code.
	File string
	// Name is unique among the definitions that one policy can use.
	Name string
}

func compareDefinitions(a, b Definition) int {
	return cmp.Or(strings.Compare(a.File, b.File), strings.Compare(a.Name, b.Name))
}

// definition is a named expression. Without parameters, it is used like a constant.
type definition struct {
	Definition
	parameters []string
	body       ast.Expr
	// library has the definitions that the body can use. So a shared definition never depends on one policy's own.
	library library
}

// library has definitions by name.
type library map[string]*definition

// readLibrary returns the definitions that every policy can use.
func readLibrary(sources fs.FS, shared map[string]string) (library, error) {
	l := library{}
	for signature, expression := range shared {
		body, err := Parse(expression)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", signature, err)
		}
		if err := l.define("Go", signature, body); err != nil {
			return nil, err
		}
	}
	files, err := fs.Glob(sources, libraryDir+"/*.yaml")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if err := l.readFile(sources, file); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	return l, nil
}

func (l library) readFile(sources fs.FS, file string) error {
	documents, err := readDocuments(sources, file)
	if err != nil {
		return err
	}
	for _, document := range documents {
		if err := l.defineAll(file, document); err != nil {
			return err
		}
	}
	return nil
}

// defineAll adds the definitions in a map from signatures, such as isShort(items), to expressions.
func (l library) defineAll(file string, mapping *yaml.Node) error {
	if mapping.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: definitions must be a map from signatures to expressions", mapping.Line)
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		signature, expression := pair[0], pair[1]
		body, err := parseNode(expression)
		if err != nil {
			return fmt.Errorf("line %d: %w", signature.Line, err)
		}
		if err := l.define(file, signature.Value, body); err != nil {
			return fmt.Errorf("line %d: %w", signature.Line, err)
		}
	}
	return nil
}

var (
	signaturePattern = regexp.MustCompile(`^[a-z]\w*(\(\w+(, \w+)*\))?$`)
	wordPattern      = regexp.MustCompile(`\w+`)
)

func (l library) define(file, signature string, body ast.Expr) error {
	if !signaturePattern.MatchString(signature) {
		return fmt.Errorf("%q is not a signature; write name, or name(first, second)", signature)
	}
	words := wordPattern.FindAllString(signature, -1)
	name, parameters := words[0], words[1:]
	if other, isDefined := l[name]; isDefined {
		return fmt.Errorf("%s is already defined in %s; rename one of them", name, other.File)
	}
	if slices.Contains(predeclaredNames, name) || slices.Contains(predeclaredFunctions, name) {
		return fmt.Errorf("%s is already defined by the API server; rename it", name)
	}
	l[name] = &definition{Definition: Definition{File: file, Name: name}, parameters: parameters, body: body, library: l}
	return nil
}
