package lockfile

// A YAML alias stands for a copy of its anchor, so a small file can expand to gigabytes of JSON. The converter limits the
// number of copied nodes, but not their size. This file measures the copies in the syntax tree, where an alias is a pointer.

import (
	"bytes"
	"encoding/json"
	"errors"

	"go.yaml.in/yaml/v3"
)

var errAliasesTooLarge = errors.New("the aliases are too large")

// checkAliases returns errAliasesTooLarge if the aliases of YAML documents expand to more than room bytes of JSON.
func checkAliases(documents [][]byte, room int) error {
	for _, document := range documents {
		mayHaveAlias := bytes.ContainsRune(document, '&') && bytes.ContainsRune(document, '*')
		if !mayHaveAlias {
			continue
		}
		var root yaml.Node
		if err := yaml.Unmarshal(document, &root); err != nil {
			return err
		}
		e := &expansion{room: room, anchors: map[*yaml.Node]int{}}
		if _, err := e.measure(&root); err != nil {
			return err
		}
		room = e.room
	}
	return nil
}

// expansion measures one document. All sizes are in bytes.
type expansion struct {
	room    int                // what further aliases may add
	anchors map[*yaml.Node]int // the size of each anchor that has ended
}

// measure returns the approximate size of a node as JSON, and deducts its aliases from the room.
func (e *expansion) measure(node *yaml.Node) (int, error) {
	if node.Kind == yaml.AliasNode {
		size := e.anchors[node.Alias] // zero inside its own anchor, which the converter rejects
		e.room -= size
		if e.room < 0 {
			return 0, errAliasesTooLarge
		}
		return size, nil
	}
	size, err := ownSize(node)
	if err != nil {
		return 0, err
	}
	for _, child := range node.Content {
		childSize, err := e.measure(child)
		if err != nil {
			return 0, err
		}
		size += childSize
	}
	if node.Anchor != "" {
		e.anchors[node] = size
	}
	return size, nil
}

// ownSize returns the size of a node without its children. It includes JSON's escapes, which take six bytes for one.
func ownSize(node *yaml.Node) (int, error) {
	text := node.Value
	if node.Tag == "!!binary" {
		if err := node.Decode(&text); err != nil {
			return 0, err
		}
	}
	quoted, err := json.Marshal(text)
	return len(quoted), err
}
