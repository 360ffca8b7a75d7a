package inspect

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// A client that is displayed by its DNS label also matches its own name, but no other name with that label.
func TestMatchesHolder_ClientName(t *testing.T) {
	const uid = "0a1b2c3d-0000-4000-8000-000000000000"
	h := v1alpha1.Hold{Owner: "claim/" + uid, Ref: &v1alpha1.ObjectRef{Kind: "LockClaim", Name: "ledger--by-anna-smith--at-my-laptop-" + uid}}
	l := &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{h}}}
	l.Status.Attributions = []v1alpha1.HoldAttribution{{Owner: h.Owner, Attribution: v1alpha1.Attribution{User: "asmith", DeclaredUser: "anna.smith@my.laptop"}}}
	u := diagnosis.Usages{}.Of(l)
	for given, want := range map[string]bool{
		"asmith": true, "anna-smith@my-laptop": true, "anna.smith@my.laptop": true, "anna_smith@my.laptop": false, "": false,
	} {
		if got := MatchesHolder(u, given, h); got != want {
			t.Errorf("%q: got %t, want %t", given, got, want)
		}
	}
}
