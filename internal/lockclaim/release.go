package lockclaim

import (
	"strconv"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// AnyToken is the released token of a LockClaim whose request has given up. It also releases a hold that the client has
// not seen yet.
const AnyToken = v1alpha1.MaxToken

// ReleasedToken returns the token of the leased hold that a LockClaim's holder has released, or zero.
func ReleasedToken(c *v1alpha1.LockClaim) int64 {
	token, err := strconv.ParseInt(c.Annotations[v1alpha1.ReleasedTokenAnnotation], 10, 64)
	if err != nil || c.Spec.LeaseDurationSeconds == nil {
		return 0
	}
	return max(token, 0)
}

// Releases reports whether a LockClaim states the release of its hold, by its token or with AnyToken.
func Releases(c *v1alpha1.LockClaim, h v1alpha1.Hold) bool {
	token := ReleasedToken(c)
	namesHold := token != 0 && token == h.FencingToken
	return namesHold || token == AnyToken
}
