package policydiff

import (
	"reflect"
	"slices"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A failure can be repeated from its seed.
func TestGenerateRequests_Seeded(t *testing.T) {
	generate := func(seed uint64) []request {
		requests, err := generateRequests(t.Context(), must(t, loadBase), seed, 1)
		fixture.Must(t, err)
		return requests
	}
	first := generate(1)
	if !reflect.DeepEqual(first, generate(1)) || reflect.DeepEqual(first, generate(2)) {
		t.Error("the requests do not depend on exactly the seed")
	}
}

// Each resource and operation that a policy names has requests, so no change of its rules goes unnoticed.
func TestGenerateRequests_CoverEachRule(t *testing.T) {
	requests := must(t, loadRequests)
	for name, m := range must(t, loadCurrent) {
		for _, rule := range m.MatchConstraints.ResourceRules {
			for _, resource := range rule.Resources {
				narrow := rule
				narrow.Resources = []string{resource}
				if !anySeen(requests, narrow) {
					t.Errorf("%s: no scenario has a request for %s", name, resource)
				}
			}
			for _, operation := range rule.Operations {
				narrow := rule
				narrow.Operations = []admissionregistrationv1.OperationType{operation}
				if !anySeen(requests, narrow) {
					t.Errorf("%s: no scenario has a request to %s %v", name, operation, rule.Resources)
				}
			}
		}
	}
}

func anySeen(requests []request, rule admissionregistrationv1.NamedRuleWithOperations) bool {
	var m manifest
	m.MatchConstraints.ResourceRules = []admissionregistrationv1.NamedRuleWithOperations{rule}
	return slices.ContainsFunc(requests, m.sees)
}

// Each validation of each policy is violated by some request, so a change of any message is noticed.
func TestGenerateRequests_ViolateEachValidation(t *testing.T) {
	for name, m := range must(t, loadCurrent) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if len(m.Validations) == 0 {
				return
			}
			e, err := compileOrdered(m)
			fixture.Must(t, err)
			violated := make([]bool, len(m.Validations))
			for _, r := range must(t, loadRequests) {
				e.evaluate(t.Context(), r)
				for _, i := range e.violated {
					violated[i] = true
				}
				if !slices.Contains(violated, false) {
					return
				}
			}
			for i, v := range m.Validations {
				if !violated[i] {
					t.Errorf("add a request to testdata/cases.yaml that violates validation %d: %.200s", i, v.Expression)
				}
			}
		})
	}
}
