package policysource

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A policy lists the definitions that it uses indirectly, and an alteration changes each use of only the given one.
func TestPolicy_WithAltered(t *testing.T) {
	policies, err := generateFrom(map[string]string{
		"library/a.yaml": "limit: '8'\nfits(n): n <= limit",
		"gate/jobs.yaml": policyWith("gate-jobs", "fits(1) && fits(limit)"),
	})
	fixture.Must(t, err)
	fits, limit := Definition{File: "library/a.yaml", Name: "fits"}, Definition{File: "library/a.yaml", Name: "limit"}
	if got := policies[0].Uses; !slices.Equal(got, []Definition{fits, limit}) {
		t.Errorf("the policy uses %v", got)
	}

	altered, err := policies[0].WithAltered(limit, "result * 0")
	fixture.Must(t, err)
	if got, want := expressionIn(t, altered), "1 <= 8 * 0 && 8 * 0 <= 8 * 0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
