package policydiff

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each policy gives the same match, patched object, verdict, reason, message and warnings as in the previous release, except as declared.
func TestPolicies_SameAsPreviousRelease(t *testing.T) {
	base, current := must(t, loadBase), must(t, loadCurrent)
	declared := sets.New[string]()
	for _, change := range intendedChanges {
		declared.Insert(change.policies...)
	}
	for _, name := range sets.List(sets.KeySet(base).Union(sets.KeySet(current)).Union(declared)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			isEqual, err := haveEqualTrees(base[name], current[name])
			fixture.Must(t, err)
			if isEqual && !declared.Has(name) {
				t.Log("the syntax trees are equal")
				return
			}
			c, err := newComparison(name, base[name], current[name], intendedChanges)
			fixture.Must(t, err)
			for _, problem := range c.problems(t.Context(), must(t, loadRequests)) {
				t.Error(problem)
			}
		})
	}
}

// A declaration excuses only the requests that it applies to, and must excuse at least one.
func TestComparison_Declarations(t *testing.T) {
	requests := []request{newJob(object{"a": "1", "noise": "1"}), newJob(object{"b": "1"}), newJob(object{"c": "1"})}
	before := validating(t, "true", "'no'")
	after := validating(t, "'c' in object.metadata.annotations", "'no'")
	having := func(key string) intendedChange {
		return intendedChange{policies: []string{"check"}, reason: "about " + key, applies: func(r request) bool {
			return r.subject().GetAnnotations()[key] != ""
		}}
	}
	for name, c := range map[string]struct {
		intended []intendedChange
		want     string
	}{
		"all declared":   {intended: []intendedChange{having("a"), having("b")}},
		"none declared":  {want: "check behaves differently for 2 requests"},
		"one undeclared": {intended: []intendedChange{having("b")}, want: "check behaves differently for 1 requests"},
		"one in vain":    {intended: []intendedChange{having("a"), having("b"), having("c")}, want: `no generated request shows the intended change "about c"`},
	} {
		t.Run(name, func(t *testing.T) {
			comparison, err := newComparison("check", before, after, c.intended)
			fixture.Must(t, err)
			got := strings.Join(comparison.problems(t.Context(), requests), "\n")
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// A failure shows only the parts of the request that matter, and both outcomes.
func TestComparison_Report(t *testing.T) {
	const rule = "!object.?metadata.?annotations.?a.hasValue()"
	c, err := newComparison("check", validating(t, rule, "'old text'"), validating(t, rule, "'new text'"), nil)
	fixture.Must(t, err)

	got := c.problems(t.Context(), []request{newJob(object{"a": "1", "noise": "1"})})

	want := []string{`check behaves differently for 1 requests. If that is intended, declare it in intended.go. One of them:
request:
  object:
    kind: Job
    metadata:
      annotations:
        a: "1"
before:
  matches: true
  violations:
  - message: old text
now:
  matches: true
  violations:
  - message: new text
`}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// A change outside the expressions is a difference too.
func TestComparison_Settings(t *testing.T) {
	text := "spec: {matchConstraints: {resourceRules: [{apiGroups: [batch], operations: [CREATE], resources: [jobs]}]}}\n---\nspec: {validationActions: [Deny]}"
	before, err := parseManifest([]byte(text))
	fixture.Must(t, err)
	for old, changed := range map[string]string{"Deny": "Warn", "CREATE": "UPDATE", "{matchConstraints": "{failurePolicy: Ignore, matchConstraints"} {
		after, err := parseManifest([]byte(strings.Replace(text, old, changed, 1)))
		fixture.Must(t, err)
		c, err := newComparison("check", before, after, nil)
		fixture.Must(t, err)
		isEqual, err := haveEqualTrees(before, after)
		fixture.Must(t, err)
		if isEqual || !c.differs(t.Context(), newJob(nil)) {
			t.Errorf("%q instead of %q is not noticed", changed, old)
		}
	}
}
