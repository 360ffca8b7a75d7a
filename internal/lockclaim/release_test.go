package lockclaim_test

import (
	"strconv"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// A claim with a lease releases the hold whose token it names, or any hold if its request has given up. That applies only
// to a Shared hold of a single lock.
func TestReleases_Table(t *testing.T) {
	anyToken := strconv.FormatInt(lockclaim.AnyToken, 10)
	for name, c := range map[string]struct {
		annotation                        string
		bound, exclusive, multiLock, want bool
	}{
		"no annotation":        {},
		"its token":            {annotation: "7", want: true},
		"a greater token":      {annotation: "8"},
		"any token":            {annotation: anyToken, want: true},
		"no lease":             {annotation: anyToken, bound: true},
		"Exclusive":            {annotation: "7", exclusive: true},
		"Exclusive, any token": {annotation: anyToken, exclusive: true},
		"multi-lock":           {annotation: "7", multiLock: true},
	} {
		claim := &v1alpha1.LockClaim{}
		claim.Annotations = map[string]string{v1alpha1.ReleasedTokenAnnotation: c.annotation}
		if !c.bound {
			claim.Spec.LeaseDurationSeconds = new(int32(15))
		}
		if c.multiLock {
			claim.Spec.LockName = "a,b"
		}
		h := v1alpha1.Hold{FencingToken: 7, Mode: v1alpha1.Shared}
		if c.exclusive {
			h.Mode = v1alpha1.Exclusive
		}
		if got := lockclaim.Releases(claim, h); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
