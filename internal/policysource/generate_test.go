package policysource

import (
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// policyWith returns the source of a policy that has one expression.
func policyWith(name, expression string) string {
	return "metadata: {name: distlock-" + name + "}\nspec:\n  expression: |\n    " + expression + "\n"
}

func generateFrom(files map[string]string) ([]*Policy, error) {
	sources := fstest.MapFS{}
	for name, text := range files {
		sources[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return Generate(sources, nil)
}

// expressionIn returns the expression in the manifest of policyWith.
func expressionIn(t *testing.T, manifest []byte) string {
	t.Helper()
	var policy struct{ Spec struct{ Expression string } }
	fixture.Must(t, yaml.Unmarshal(manifest, &policy))
	return policy.Spec.Expression
}

// Each mistake in the sources fails with its place, instead of generating a policy that means something else.
func TestGenerate_Mistakes(t *testing.T) {
	const library, policy = "library/a.yaml", "gate/jobs.yaml"
	using := func(expression string) string { return policyWith("gate-jobs", expression) }
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"unknown constant": {
			files: map[string]string{policy: using("limit > 1")},
			want:  "gate/jobs.yaml: line 3: limit is not defined",
		},
		"unknown function": {
			files: map[string]string{policy: using("isShort(object)")},
			want:  "gate/jobs.yaml: line 3: isShort is not defined",
		},
		"caller's loop variable": {
			files: map[string]string{library: "isEmpty: key == ''", policy: using("object.all(key, isEmpty)")},
			want:  "in isEmpty of library/a.yaml: key is not defined",
		},
		"policy's own definition in the library": {
			files: map[string]string{library: "shared: own", policy: "definitions: {own: '1'}\n---\n" + using("shared")},
			want:  "in shared of library/a.yaml: own is not defined",
		},
		"another policy's definition": {
			files: map[string]string{"check/a.yaml": "definitions: {own: '1'}\n---\n" + policyWith("check-a", "own"), policy: using("own")},
			want:  "gate/jobs.yaml: line 3: own is not defined",
		},
		"unused in the library": {
			files: map[string]string{library: "outer: inner\ninner: '1'", policy: using("true")},
			want:  "library/a.yaml: no policy uses inner; delete it\nlibrary/a.yaml: no policy uses outer",
		},
		"unused in a policy": {
			files: map[string]string{policy: "definitions: {own: '1'}\n---\n" + using("true")},
			want:  "gate/jobs.yaml: no policy uses own",
		},
		"recursive": {
			files: map[string]string{library: "ping(x): pong(x)\npong(x): ping(x)", policy: using("ping(1)")},
			want:  "in pong of library/a.yaml: ping is recursive",
		},
		"missing argument": {
			files: map[string]string{library: "sum(a, b): a + b", policy: using("sum(1)")},
			want:  "sum has the parameters [a b], but got 1 arguments",
		},
		"defined twice": {
			files: map[string]string{library: "limit: '1'", policy: "definitions: {limit: '2'}\n---\n" + using("limit")},
			want:  "gate/jobs.yaml: line 1: limit is already defined in library/a.yaml",
		},
		"predeclared name": {
			files: map[string]string{library: "size(x): '1'", policy: using("size(object)")},
			want:  "size is already defined by the API server",
		},
		"malformed signature": {
			files: map[string]string{library: "is short(x): 'true'"},
			want:  `"is short(x)" is not a signature`,
		},
		"negation that YAML takes for a tag": {
			files: map[string]string{library: "isNew: !isOld (object)"},
			want:  "library/a.yaml: line 1: YAML interprets a leading !",
		},
		"negation that YAML drops": {
			files: map[string]string{library: "isOld: 'true'\nisNew: ! isOld"},
			want:  "library/a.yaml: line 2: YAML drops a leading !",
		},
		"comment in folded text": {
			files: map[string]string{library: "both: >\n  true // first\n  && false\n"},
			want:  "the comment would hide the rest",
		},
		"syntax error": {
			files: map[string]string{policy: using("1 +")},
			want:  "gate/jobs.yaml: line 3: ERROR",
		},
		"two policies with one name": {
			files: map[string]string{"check/a.yaml": using("true"), policy: using("true")},
			want:  "gate/jobs.yaml: check/a.yaml also has the policy gate-jobs",
		},
		"name without the prefix": {
			files: map[string]string{policy: "metadata: {name: jobs}"},
			want:  `metadata.name "jobs" must begin with distlock-`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := generateFrom(c.files); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}

// Policies that share parts through anchors each get a complete manifest with their binding, and without comments.
func TestGenerate_SeveralPoliciesInOneFile(t *testing.T) {
	policies, err := generateFrom(map[string]string{
		"library/a.yaml": "limit: '8'",
		"gate/jobs.yaml": `# A comment.
- metadata: {name: distlock-first}
  spec: &spec
    expression: limit # another
- kind: Binding
  metadata: {name: distlock-first}
- metadata: {name: distlock-second}
  spec: *spec
`,
	})
	fixture.Must(t, err)

	const header = "# Generated from policies/gate/jobs.yaml by make manifests. Do not edit.\n"
	const spec = "spec:\n  expression: |-\n    8\n"
	want := map[string]string{
		"first":  header + "metadata: {name: distlock-first}\n" + spec + "---\nkind: Binding\nmetadata: {name: distlock-first}\n",
		"second": header + "metadata: {name: distlock-second}\n" + spec,
	}
	got := map[string]string{}
	for _, p := range policies {
		got[p.Name] = string(p.Manifest)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
