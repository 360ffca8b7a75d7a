package policydiff

import (
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Summed over all policies, no phase of an ordinary Job costs more than its bound. Inlining repeats arguments, so a tidy definition
// can be expensive.
func TestCosts_OrdinaryJobs(t *testing.T) {
	var file struct {
		Phases []phase `json:"phases"`
	}
	fixture.Must(t, readYAML("testdata/phases.yaml", &file))
	base, err := install(must(t, loadBase))
	fixture.Must(t, err)
	current, err := install(must(t, loadCurrent))
	fixture.Must(t, err)
	for _, p := range file.Phases {
		t.Run(p.Name, func(t *testing.T) {
			before, err := base.costs(t.Context(), p)
			fixture.Must(t, err)
			after, err := current.costs(t.Context(), p)
			fixture.Must(t, err)
			bound := sum(before) * (100 + p.AllowedPercent) / 100
			for _, change := range intendedChanges {
				bound += change.extraCost[p.Name]
			}
			t.Logf("the cost was %d, and is %d\nbefore: %v\nnow:    %v", sum(before), sum(after), before, after)
			if sum(before) == 0 || sum(after) > bound {
				t.Errorf("the cost must be between 1 and %d. If an intended change needs more, give it an extraCost in intended.go.", bound)
			}
		})
	}
}

func sum(costs map[string]int64) (total int64) {
	for _, cost := range costs {
		total += cost
	}
	return total
}
