package policydiff

import (
	"fmt"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

// shownEntries is the size above which a map or list is neither shrunk nor printed in full. Such a size is usually the point of its request.
const shownEntries = 32

// shrink returns a copy of a request without the fields that it does not need to remain interesting. It also omits the
// fields that completed would add.
func shrink(r request, isInteresting func(request) bool) request {
	r = r.deepCopy()
	var visit func(value any)
	visit = func(value any) {
		switch value := value.(type) {
		case []any:
			for _, item := range value[:min(len(value), shownEntries)] {
				visit(item)
			}
		case object:
			if len(value) > shownEntries {
				return
			}
			for _, key := range slices.Sorted(maps.Keys(value)) {
				field := value[key]
				delete(value, key)
				if key == "kind" || !isInteresting(r.completed()) {
					value[key] = field
					visit(field)
				}
			}
		}
	}
	visit(r.Object)
	visit(r.OldObject)
	return r
}

// asYAML returns the text of a value, in which large maps and lists are abbreviated.
func asYAML(value any) string {
	text, err := yaml.Marshal(value)
	if err != nil {
		return err.Error()
	}
	var decoded any
	if err := yaml.Unmarshal(text, &decoded); err != nil {
		return err.Error()
	}
	text, err = yaml.Marshal(abbreviated(decoded))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func abbreviated(value any) any {
	const shownEnd = 4
	switch value := value.(type) {
	case []any:
		if len(value) > shownEntries {
			note := fmt.Sprintf("%d items, which end with:", len(value))
			value = append([]any{note}, value[len(value)-shownEnd:]...)
		}
		for i, item := range value {
			value[i] = abbreviated(item)
		}
		return value
	case object:
		if size := len(value); size > shownEntries {
			maps.DeleteFunc(value, func(_ string, field any) bool { return field == filler })
			value["(entries in all)"] = size
		}
		for key, field := range value {
			value[key] = abbreviated(field)
		}
	}
	return value
}
