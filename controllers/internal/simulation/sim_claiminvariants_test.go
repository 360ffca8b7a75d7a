package simulation

import (
	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// checkClaimStaysEnded reports a claim that is granted after it has told its holder to stop. Such a claim never rejoins
// the queue, so this holds for any token.
func (c *cluster) checkClaimStaysEnded(claim *v1alpha1.LockClaim) {
	reason := lockclaim.Reason(claim)
	if reason == v1alpha1.ReasonRevoked || reason == v1alpha1.ReasonLost {
		c.endedClaims[claim.UID] = reason
	}
	if earlier, ended := c.endedClaims[claim.UID]; ended && lockclaim.IsGranted(claim) {
		c.world.failf("revocation: %s is granted token %d after it was %s", claim.Name, claim.Status.FencingToken, earlier)
	}
}
