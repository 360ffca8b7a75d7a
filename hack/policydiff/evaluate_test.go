package policydiff

import (
	"strings"
	"testing"
)

// Kubernetes 1.32 accepts every validating policy and match condition.
func TestCompile_ShippedPolicies(t *testing.T) {
	for name, m := range must(t, loadCurrent) {
		if _, err := compile(m); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The check above notices a function that only a later version has.
func TestCompile_FunctionOfLaterVersion(t *testing.T) {
	_, err := compile(validating(t, "[[1]].flatten().size() == 1", "''"))
	if err == nil || !strings.Contains(err.Error(), "flatten") {
		t.Errorf("got %v, want an error about flatten", err)
	}
}
