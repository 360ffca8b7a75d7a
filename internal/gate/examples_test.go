package gate

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/policysource"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var update = flag.Bool("update", false, "rewrite the expected changes in testdata")

// policiesWithExamples each have a directory in testdata.
var policiesWithExamples = []string{"gate-jobs", "gate-late-jobs", "gate-cronjobs", "gate-job-status", "keep-jobs"}

const separator = "----\n"

// example is a file in testdata. It has an AdmissionRequest in YAML, the separator, and the changes that a policy makes to
// the request's object. Each change is a line with a field that is removed (-) or added (+).
type example struct {
	file, request, want string
	// crowded means that each map of annotations or labels also gets more unrelated entries than a policy searches.
	crowded bool
}

// Each policy makes exactly the changes that its examples show.
func TestExamples_Changes(t *testing.T) {
	for _, name := range policiesWithExamples {
		gate, err := compile(mutatingPolicy(t, name))
		fixture.Must(t, err)
		for _, e := range examplesOf(t, name) {
			got, err := e.changes(t.Context(), gate)
			switch {
			case err != nil:
				t.Errorf("%s: %v", e.file, err)
			case *update:
				fixture.Must(t, os.WriteFile(e.file, []byte(e.request+separator+got), 0o600))
			case got != e.want:
				t.Errorf("%s: got\n%swant\n%sIf that is intended, run: go test ./internal/gate -run Examples -update", e.file, got, e.want)
			}
		}
	}
}

// In a large map, a policy looks up the keys that it knows. The changes are the same.
func TestExamples_SameChangesInLargeMaps(t *testing.T) {
	for _, name := range policiesWithExamples {
		gate, err := compile(mutatingPolicy(t, name))
		fixture.Must(t, err)
		for _, e := range crowded(examplesOf(t, name)) {
			if got, err := e.changes(t.Context(), gate); err != nil || got != e.want {
				t.Errorf("%s: got error %v and\n%swant\n%s", e.file, err, got, e.want)
			}
		}
	}
}

// crowded omits the examples about an unknown key, which a policy does not find in a large map.
func crowded(examples []example) []example {
	examples = slices.DeleteFunc(slices.Clone(examples), func(e example) bool { return strings.HasSuffix(e.file, "unknown-key.txt") })
	for i := range examples {
		examples[i].crowded = true
	}
	return examples
}

// crowd adds unrelated entries to the annotations and labels of an object in JSON, which may be empty.
func crowd(raw []byte) ([]byte, error) {
	var object any
	if err := yaml.Unmarshal(raw, &object); err != nil {
		return nil, err
	}
	return json.Marshal(replaceValues(nil, object, func(path []string, value any) any {
		if len(path) > 0 && slices.Contains([]string{"annotations", "labels"}, path[len(path)-1]) {
			return enlarge(path, value, unrelatedEntries, 300)
		}
		return value
	}))
}

// For each variable of a policy, an example fails if that variable is always empty or false.
func TestExamples_CoverEachVariable(t *testing.T) {
	for _, name := range policiesWithExamples {
		original := mutatingPolicy(t, name)
		examples := examplesOf(t, name)
		examples = append(examples, crowded(examples)...)
		for i, v := range original.Spec.Variables {
			if name == "gate-late-jobs" && v.Name != "annotated" { // it shares the others with gate-jobs
				continue
			}
			broken := original.DeepCopy()
			broken.Spec.Variables[i].Expression = emptied(v.Expression)
			if !anyFails(t, examples, broken) {
				t.Errorf("testdata/%s needs an example that depends on the variable %s", name, v.Name)
			}
		}
	}
}

// For each definition that these policies use, an example fails if that definition is always empty or false.
func TestExamples_CoverEachDefinition_Slow(t *testing.T) {
	policies, err := policysource.Generate(os.DirFS("../../policies"), policysource.SharedWithGo())
	fixture.Must(t, err)
	isCovered := map[policysource.Definition]bool{}
	for _, p := range policies {
		if !slices.Contains(policiesWithExamples, p.Name) {
			continue
		}
		examples := examplesOf(t, p.Name)
		examples = append(examples, crowded(examples)...)
		for _, d := range p.Uses {
			if isCovered[d] {
				continue
			}
			manifest, err := p.WithAltered(d, emptied("result"))
			fixture.Must(t, err)
			broken := &admissionregistrationv1.MutatingAdmissionPolicy{}
			fixture.Must(t, yaml.Unmarshal(manifest, broken))
			isCovered[d] = anyFails(t, examples, broken)
		}
	}
	for d, covered := range isCovered {
		if !covered {
			t.Errorf("testdata needs an example that depends on %s in %s", d.Name, d.File)
		}
	}
}

// emptied returns an expression whose value is empty, but which has the static type of the given one. It has that type because
// it is an item of a list that begins with the original.
func emptied(expression string) string {
	const empty = `type(v) == bool ? dyn(false) : type(v) == int ? dyn(0) : type(v) == list ? dyn([]) : type(v) == map ? dyn({}) : dyn('')`
	return fmt.Sprintf(`[%s].map(v, ([v] + dyn([%s]))[1])[0]`, expression, empty)
}

// anyFails reports whether a policy makes other changes than an example shows. A policy that does not compile fails the test.
func anyFails(t *testing.T, examples []example, p *admissionregistrationv1.MutatingAdmissionPolicy) bool {
	t.Helper()
	gate, err := compile(p)
	fixture.Must(t, err)
	return slices.ContainsFunc(examples, func(e example) bool {
		got, err := e.changes(t.Context(), gate)
		if err != nil && strings.Contains(err.Error(), "ERROR: <input>") { // a variable reports that only when it is used
			t.Fatal(err)
		}
		return got != e.want
	})
}

func examplesOf(t *testing.T, name string) (examples []example) {
	t.Helper()
	dir := filepath.Join("testdata", name)
	entries, err := os.ReadDir(dir)
	fixture.Must(t, err)
	for _, entry := range entries {
		file := filepath.Join(dir, entry.Name())
		text, err := os.ReadFile(file)
		fixture.Must(t, err)
		request, want, _ := strings.Cut(string(text), separator)
		examples = append(examples, example{file: file, request: request, want: want})
	}
	return examples
}

// changes evaluates a policy for the example, and returns the part that follows the separator.
func (e example) changes(ctx context.Context, gate *evaluator) (string, error) {
	var request admissionv1.AdmissionRequest
	request.UserInfo.Username = "alice"
	request.Options.Raw = []byte(`{"kind": "CreateOptions"}`)
	if err := yaml.UnmarshalStrict([]byte(e.request), &request); err != nil {
		return "", err
	}
	if e.crowded {
		var errNew, errOld error
		request.Object.Raw, errNew = crowd(request.Object.Raw)
		request.OldObject.Raw, errOld = crowd(request.OldObject.Raw)
		if err := errors.Join(errNew, errOld); err != nil {
			return "", err
		}
	}
	attributes, err := attributesOf(&request)
	if err != nil {
		return "", err
	}
	if match := gate.matcher.Match(ctx, attributes, nil, nil); !match.Matches {
		return "no match\n", match.Error
	}
	admitted, err := gate.admit(ctx, &request)
	if err != nil {
		return "", err
	}
	var before, after any
	if err := json.Unmarshal(request.Object.Raw, &before); err != nil {
		return "", err
	}
	if err := json.Unmarshal(admitted, &after); err != nil {
		return "", err
	}
	return diff(fieldsOf("", before), fieldsOf("", after)), nil
}

func diff(before, after sets.Set[string]) string {
	if before.Equal(after) {
		return "no changes\n"
	}
	var text strings.Builder
	for _, field := range sets.List(before.Difference(after)) {
		text.WriteString("- " + field + "\n")
	}
	for _, field := range sets.List(after.Difference(before)) {
		text.WriteString("+ " + field + "\n")
	}
	return text.String()
}

// fieldsOf returns "PATH: VALUE" for each scalar in a JSON value, and the path of each managed field.
func fieldsOf(path string, value any) sets.Set[string] {
	fields := sets.New[string]()
	switch value := value.(type) {
	case map[string]any:
		if len(value) == 0 && strings.Contains(path, ".f:") {
			fields.Insert(path)
		}
		for key, item := range value {
			maps.Copy(fields, fieldsOf(path+"."+key, item))
		}
	case []any:
		for i, item := range value {
			fields = fields.Union(fieldsOf(fmt.Sprintf("%s[%d]", path, i), item))
		}
	default:
		fields.Insert(fmt.Sprintf("%s: %#v", path, value))
	}
	return fields
}
