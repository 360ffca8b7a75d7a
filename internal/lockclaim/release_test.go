package lockclaim_test

import (
	"strconv"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// A claim with a lease releases the hold whose token it names, or any hold if its request has given up.
func TestReleases_Table(t *testing.T) {
	anyToken := strconv.FormatInt(lockclaim.AnyToken, 10)
	for name, c := range map[string]struct {
		annotation  string
		bound, want bool
	}{
		"no annotation":   {},
		"its token":       {annotation: "7", want: true},
		"a greater token": {annotation: "8"},
		"any token":       {annotation: anyToken, want: true},
		"no lease":        {annotation: anyToken, bound: true},
	} {
		claim := &v1alpha1.LockClaim{}
		claim.Annotations = map[string]string{v1alpha1.ReleasedTokenAnnotation: c.annotation}
		if !c.bound {
			claim.Spec.LeaseDurationSeconds = new(int32(15))
		}
		if got := lockclaim.Releases(claim, v1alpha1.Hold{FencingToken: 7}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
