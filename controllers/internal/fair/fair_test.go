package fair

import (
	"slices"
	"strings"
	"testing"
)

// An item's first letter is its namespace, and each exclamation mark raises its priority.
func TestQueue_Order(t *testing.T) {
	for name, c := range map[string]struct{ pushed, want string }{
		"round robin":                    {"a1 a2 a3 b1 c1 b2", "a1 b1 c1 a2 b2 a3"},
		"priority within a namespace":    {"a1 a2! b1 a3!!", "a3!! b1 a2! a1"},
		"a duplicate keeps its position": {"a1 a2 a1", "a1 a2"},
	} {
		q := &Queue[string]{Classify: func(item string) Class { return Class{item[:1], strings.Count(item, "!")} }}
		for item := range strings.FieldsSeq(c.pushed) {
			q.Push(item)
		}
		var got []string
		for q.Len() > 0 {
			got = append(got, q.Pop())
		}
		if !slices.Equal(got, strings.Fields(c.want)) || len(q.namespaces) != 0 {
			t.Errorf("%s: got %v, want %s; %d namespaces are left", name, got, c.want, len(q.namespaces))
		}
	}
}

func TestQueue_TouchRaisesPriority(t *testing.T) {
	priorities := map[string]int{}
	q := &Queue[string]{Classify: func(item string) Class { return Class{Priority: priorities[item]} }}
	q.Push("idle")
	q.Push("requested")
	priorities["requested"] = 1
	q.Touch("requested")
	if first := q.Pop(); first != "requested" || q.Len() != 1 {
		t.Errorf("%s is first, and %d are left", first, q.Len())
	}
}
