package policydiff

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// fixedCase is a request that random edits would produce too rarely. It is a typical request with given edits. Each edit names
// a side, which is new, old or both, and then a part in the syntax of parsePart.
type fixedCase struct {
	request
	// Set has the value to write to each part, or nil to remove it.
	Set map[string]any `json:"set"`
	// Enlarge has the size that each of some lists or maps gets afterwards.
	Enlarge map[string]int `json:"enlarge"`
}

// readCases returns the requests of testdata/cases.yaml.
func readCases() ([]request, error) {
	var file struct {
		Cases []fixedCase `json:"cases"`
	}
	if err := readYAML("testdata/cases.yaml", &file); err != nil {
		return nil, err
	}
	var requests []request
	for _, c := range file.Cases {
		r := c.completed()
		if err := applyEdits(r, c.Set, set); err != nil {
			return nil, err
		}
		if err := applyEdits(r, c.Enlarge, enlarge); err != nil {
			return nil, err
		}
		requests = append(requests, r)
	}
	return requests, nil
}

func applyEdits[V any](r request, edits map[string]V, apply func(o object, path []string, value V)) error {
	sides := map[string][]object{"new": {r.Object}, "old": {r.OldObject}, "both": {r.Object, r.OldObject}}
	for _, edit := range slices.Sorted(maps.Keys(edits)) {
		side, text, _ := strings.Cut(edit, " ")
		p, err := parsePart(text)
		if err != nil {
			return fmt.Errorf("testdata/cases.yaml: %w", err)
		}
		if len(sides[side]) == 0 || slices.ContainsFunc(sides[side], func(o object) bool { return o == nil }) {
			return fmt.Errorf("testdata/cases.yaml: %q must begin with new, old or both, and its request must have that object", edit)
		}
		for _, o := range sides[side] {
			apply(o, slices.Concat(levelsOf(o)[p.level], p.path), edits[edit])
		}
	}
	return nil
}

// enlarge brings the list or map at a path to a size.
func enlarge(o object, path []string, size int) {
	for i, segment := range path {
		if index, err := strconv.Atoi(segment); err == nil {
			items, _, _ := unstructured.NestedFieldNoCopy(o, path[:i]...)
			enlarge(items.([]any)[index].(object), path[i+1:], size)
			return
		}
	}
	value, _, _ := unstructured.NestedFieldNoCopy(o, path...)
	if items, isList := value.([]any); isList {
		set(o, path, lengthened(items, size))
	} else {
		fill(o, path, size)
	}
}
