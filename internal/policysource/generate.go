// Package policysource turns the sources of the admission policies into manifests. CEL has no functions, imports or local variables, so
// this package replaces each use of a named definition with its expression. policies/README.md describes the sources.
package policysource

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Generate returns the policies in the files ROLE/NAME.yaml of sources, ordered by name. They can use the definitions in
// library/*.yaml, and those in shared, which maps signatures to expressions.
//
// It fails if a definition is unknown, unused, recursive or defined twice, or if a file is not valid YAML or CEL. The error names the file.
func Generate(sources fs.FS, shared map[string]string) ([]*Policy, error) {
	common, err := readLibrary(sources, shared)
	if err != nil {
		return nil, err
	}
	files, err := fs.Glob(sources, "*/*.yaml")
	if err != nil {
		return nil, err
	}
	var policies []*Policy
	for _, file := range files {
		if path.Dir(file) == libraryDir {
			continue
		}
		found, err := readPolicies(sources, file, common)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		policies = append(policies, found...)
	}
	slices.SortStableFunc(policies, func(a, b *Policy) int { return strings.Compare(a.Name, b.Name) })
	for i, p := range policies {
		if i > 0 && policies[i-1].Name == p.Name {
			return nil, fmt.Errorf("%s: %s also has the policy %s; rename one of them", p.file, policies[i-1].file, p.Name)
		}
		if err := p.generate(); err != nil {
			return nil, err
		}
	}
	if err := checkAllUsed(common, policies); err != nil {
		return nil, err
	}
	return policies, nil
}

// readPolicies returns the policies in a file, without their manifests.
func readPolicies(sources fs.FS, file string, common library) ([]*Policy, error) {
	documents, err := readDocuments(sources, file)
	if err != nil {
		return nil, err
	}
	visible := maps.Clone(common)
	var objects []*yaml.Node
	for _, document := range documents {
		switch {
		case document.Kind == yaml.SequenceNode: // its objects can share parts through anchors
			objects = append(objects, document.Content...)
		case len(document.Content) == 2 && document.Content[0].Value == "definitions":
			if err := visible.defineAll(file, document.Content[1]); err != nil {
				return nil, err
			}
		default:
			objects = append(objects, document)
		}
	}
	var policies []*Policy
	for _, object := range objects {
		var header struct{ Metadata struct{ Name string } }
		if err := object.Decode(&header); err != nil {
			return nil, err
		}
		name, hasPrefix := strings.CutPrefix(header.Metadata.Name, namePrefix)
		if !hasPrefix {
			return nil, fmt.Errorf("line %d: metadata.name %q must begin with %s", object.Line, header.Metadata.Name, namePrefix)
		}
		if len(policies) == 0 || policies[len(policies)-1].Name != name {
			policies = append(policies, &Policy{Name: name, file: file, library: visible})
		}
		last := policies[len(policies)-1]
		last.objects = append(last.objects, object)
	}
	return policies, nil
}

// readDocuments returns the root of each YAML document in a file.
func readDocuments(sources fs.FS, file string) ([]*yaml.Node, error) {
	text, err := fs.ReadFile(sources, file)
	if err != nil {
		return nil, err
	}
	if before, _, found := bytes.Cut(text, []byte(": ! ")); found { // the decoder would leave no trace of this tag
		return nil, fmt.Errorf("line %d: YAML drops a leading ! that a space follows; remove the space", bytes.Count(before, []byte("\n"))+1)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var roots []*yaml.Node
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, err
		}
		roots = append(roots, document.Content...)
	}
}

// checkAllUsed fails for each definition that none of the policies uses, whether directly or through another definition.
func checkAllUsed(common library, policies []*Policy) error {
	unused := map[Definition]bool{}
	for _, d := range common {
		unused[d.Definition] = true
	}
	for _, p := range policies {
		for _, d := range p.library {
			unused[d.Definition] = true
		}
	}
	for _, p := range policies {
		for _, d := range p.Uses {
			delete(unused, d)
		}
	}
	var problems []error
	for _, d := range slices.SortedFunc(maps.Keys(unused), compareDefinitions) {
		problems = append(problems, fmt.Errorf("%s: no policy uses %s; delete it", d.File, d.Name))
	}
	return errors.Join(problems...)
}
