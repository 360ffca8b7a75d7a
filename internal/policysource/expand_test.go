package policysource

import (
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Inlining keeps the meaning that a function call would have.
func TestExpand_Meaning(t *testing.T) {
	for name, c := range map[string]struct{ library, expression, want string }{
		"precedence": {
			library: "either(a, b): a || b", expression: "!either(true, 1 < 2) && either(false, true)",
			want: "!(true || 1 < 2) && (false || true)",
		},
		"argument with an operator": {
			library: "sizeOf(items): items.size()", expression: "sizeOf(true ? [1] : [2] + [3])",
			want: "(true ? [1] : ([2] + [3])).size()",
		},
		"argument that is a loop variable": {
			library: "isIn(x, items): items.exists(item, item == x)", expression: "[1].all(item, isIn(item, [2]))",
			want: "[1].all(item, [2].exists(item_, item_ == item))",
		},
		"loop variable that hides an input": {
			library: "name: object.name", expression: "[1].map(object, name + object)",
			want: "[1].map(object_, object.name + object_)",
		},
		"parameter that hides a definition": {
			library: "limit: '8'\nhalf(limit): limit / 2", expression: "half(4) + limit",
			want: "4 / 2 + 8",
		},
		"field and string with a definition's name": {
			library: "limit: '8'", expression: "object.limit + object.?limit.orValue('limit') + limit",
			want: `object.limit + object.?limit.orValue("limit") + 8`,
		},
		"local variable": {
			library: "square(n): cel.bind(x, n, x * x)", expression: "square(1 + 2)",
			want: "[1 + 2].map(x, x * x)[0]",
		},
		"literals": {
			library: "one: '1'", expression: "[{?one: one}, [?one], JSONPatch{value: one}]",
			want: "[{?1: 1}, [?1], JSONPatch{value: 1}]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			policies, err := generateFrom(map[string]string{"library/a.yaml": c.library, "gate/jobs.yaml": policyWith("gate-jobs", c.expression)})
			fixture.Must(t, err)
			if got := expressionIn(t, policies[0].Manifest); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}
