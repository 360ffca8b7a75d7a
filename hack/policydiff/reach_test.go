package policydiff

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var reachFlag = flag.Bool("reach", false, "list what the requests do not exercise in the policies of -base")

// Before you rewrite a policy, this shows that the comparison would notice a mistake. Some operands survive because they are
// redundant, so it lists them for you to examine.
func TestReach_BasePolicies(t *testing.T) {
	if !*reachFlag {
		t.Skip("it takes minutes, and is needed only before a rewrite: pass -reach")
	}
	base := must(t, loadBase)
	for _, name := range slices.Sorted(maps.Keys(base)) {
		t.Run(name, func(t *testing.T) {
			got, err := measureReach(t.Context(), base[name], must(t, loadRequests))
			fixture.Must(t, err)
			if len(got.unviolated) > 0 {
				t.Errorf("no request violates the validations %v", got.unviolated)
			}
			var list strings.Builder
			for _, o := range got.survivors {
				fmt.Fprintf(&list, "\n%s", o)
			}
			t.Logf("%d of %d operands survive%s", len(got.survivors), got.operands, &list)
		})
	}
}

// An operand survives until a request depends on it, also inside another operand.
func TestMeasureReach_Operands(t *testing.T) {
	m := validating(t, "has(object.metadata.annotations.a) || has(object.metadata.annotations.b) && !has(object.metadata.annotations.c)", "''")
	for name, c := range map[string]struct {
		annotations []object
		survivors   int
		unviolated  []int
	}{
		"only the first": {annotations: []object{{"a": ""}}, survivors: 3, unviolated: []int{0}},
		"not the last":   {annotations: []object{{"a": ""}, {"b": ""}, {"other": ""}}, survivors: 1},
		"all":            {annotations: []object{{"a": ""}, {"b": ""}, {"other": ""}, {"b": "", "c": ""}}},
	} {
		t.Run(name, func(t *testing.T) {
			var requests []request
			for _, annotations := range c.annotations {
				requests = append(requests, newJob(annotations))
			}
			got, err := measureReach(t.Context(), m, requests)
			fixture.Must(t, err)
			if got.operands != 4 || len(got.survivors) != c.survivors || !slices.Equal(got.unviolated, c.unviolated) {
				t.Errorf("got %+v", got)
			}
		})
	}
}
