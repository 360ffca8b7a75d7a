package policydiff

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// part is something in a request that an edit can change.
type part struct {
	// level is a key of levelsOf, or "any" for a random one. For a field of the type request, it is "request".
	level string
	// path leads from the level to the value. The segment * stands for a random item of a list.
	path []string
	// name is the key or path by which the vocabulary has the values that an edit can write.
	name   string
	values []any
}

// parsePart accepts these forms:
//
//	LEVEL annotation KEY
//	LEVEL label KEY
//	LEVEL field PATH
//	request field NAME
func parsePart(text string) (part, error) {
	words := strings.Fields(text)
	if len(words) != 3 || !slices.Contains([]string{"object", "job", "pod", "any", "request"}, words[0]) {
		return part{}, fmt.Errorf("the part %q must be a level, one of annotation, label and field, and a name", text)
	}
	level, form, name := words[0], words[1], words[2]
	p := part{level: level, path: []string{"metadata", form + "s", name}, name: name}
	if form == "field" {
		p.path = strings.Split(name, ".")
	}
	return p, nil
}

// originalKey returns the request annotation of which a key is a CronJob's copy, and any other key as it is.
func originalKey(key string) string {
	if !strings.HasPrefix(key, v1alpha1.CronJobCopyPrefix+v1alpha1.GroupVersion.Group) {
		return key
	}
	return strings.Replace(strings.TrimPrefix(key, v1alpha1.CronJobCopyPrefix), "/overrides.", "/", 1)
}

// levelsOf returns the paths of the places in an object that have metadata: the object itself, and its Job and pod or their templates.
func levelsOf(o object) map[string][]string {
	switch o["kind"] {
	case "CronJob":
		return map[string][]string{"object": nil, "job": {"spec", "jobTemplate"}, "pod": {"spec", "jobTemplate", "spec", "template"}}
	case "Job", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController":
		return map[string][]string{"object": nil, "job": nil, "pod": {"spec", "template"}}
	case "Pod":
		return map[string][]string{"object": nil, "pod": nil}
	}
	return map[string][]string{"object": nil}
}

// set writes a copy of a value, or removes the field if the value is nil. A number in the path is taken modulo the length of its list,
// and nothing changes if that list is absent. As in the API server's types, a map of labels or annotations is never empty.
func set(o object, path []string, value any) {
	key, rest := path[0], path[1:] //nolint:gosec // no path is empty
	if len(rest) == 0 {
		if value == nil {
			delete(o, key)
		} else {
			o[key] = runtime.DeepCopyJSONValue(value)
		}
		return
	}
	if index, err := strconv.Atoi(rest[0]); err == nil {
		if items, _ := o[key].([]any); len(items) > 0 {
			set(items[index%len(items)].(object), rest[1:], value)
		}
		return
	}
	child, exists := o[key].(object)
	if !exists {
		child = object{}
	}
	set(child, rest, value)
	isOmitted := len(child) == 0 && (!exists || key == "annotations" || key == "labels")
	if isOmitted {
		delete(o, key)
	} else {
		o[key] = child
	}
}

// filler is the value of the entries that enlarge a map.
const filler = "filler"

// fill adds unrelated entries to a map of labels or annotations, until it has the given size.
func fill(o object, path []string, size int) {
	entries, _, _ := unstructured.NestedMap(o, path...)
	for i := len(entries); i < size; i++ {
		set(o, slices.Concat(path, []string{"other-" + strconv.Itoa(i)}), filler)
	}
}

// lengthened returns a list of the given size, in which the first item is repeated. Both ends of the list stay as they are.
func lengthened(items []any, size int) []any {
	return slices.Concat(slices.Repeat(items[:1], size-len(items)), items)
}
