package policydiff

import (
	"context"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// phase is a step in the life of an ordinary Job, with all the writes that it takes.
type phase struct {
	Name string `json:"name"`
	// AllowedPercent is by how much the phase's cost may exceed that in the previous release.
	AllowedPercent int64     `json:"allowedPercent"`
	Requests       []request `json:"requests"`
}

// installation has the compiled policies of one version, in the API server's order: first the mutating ones.
type installation struct {
	names      []string
	evaluators map[string]*evaluator
}

func install(all manifests) (*installation, error) {
	i := &installation{names: slices.Sorted(maps.Keys(all)), evaluators: map[string]*evaluator{}}
	slices.SortStableFunc(i.names, func(a, b string) int { return len(all[b].Mutations) - len(all[a].Mutations) })
	for name, m := range all {
		e, err := compile(m)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		i.evaluators[name] = e
	}
	return i, nil
}

// costs returns the CEL cost of a phase for each policy. It fails unless every request is admitted without a warning.
func (i *installation) costs(ctx context.Context, p phase) (map[string]int64, error) {
	costs := map[string]int64{}
	for _, r := range p.Requests {
		r = r.completed()
		for _, name := range i.names {
			e := i.evaluators[name]
			if !e.selects(r) {
				continue
			}
			result := e.evaluate(ctx, r)
			if result.Fails || len(result.Violations) > 0 {
				return nil, fmt.Errorf("%s does not admit a request of %q:\n%s", name, p.Name, asYAML(result))
			}
			if e.cost > 0 {
				costs[name] += e.cost
			}
			if result.Patched != nil {
				r.Object = result.Patched
			}
		}
	}
	return costs, nil
}

// selects reports whether the selectors of a policy and its binding match a request in a namespace without labels.
func (m manifest) selects(r request) bool {
	return matches(m.MatchConstraints.NamespaceSelector, nil) && matches(m.Binding.ObjectSelector, r.subject().GetLabels())
}

func matches(selector *metav1.LabelSelector, set labels.Set) bool {
	if selector == nil {
		return true
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && parsed.Matches(set)
}
