package lockerr

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A pause is not reported as an anonymous claim.
func TestPause_NotReportedAsClaim(t *testing.T) {
	for claim, want := range map[string]string{protocol.PausePrefix + "ledger": "is paused", "ledger": "is held by LockClaim/ledger"} {
		l := &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: "claim/1", Ref: protocol.ClaimRef(claim, "1")}}}}
		if err := Held(l, protocol.ErrHeld); !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}
