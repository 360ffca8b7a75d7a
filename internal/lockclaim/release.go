package lockclaim

import (
	"strconv"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// AnyToken is the released token of a LockClaim whose request has given up. It also releases a hold that the client has
// not seen yet.
const AnyToken = v1alpha1.MaxToken

// Release returns the annotations that state the release of a claim's leased hold.
func Release(token int64) map[string]string {
	return map[string]string{v1alpha1.ReleasedTokenAnnotation: strconv.FormatInt(token, 10)}
}

// ReleasedToken returns the token of the leased hold that a LockClaim's holder has released, or zero.
func ReleasedToken(c *v1alpha1.LockClaim) int64 {
	token, err := strconv.ParseInt(c.Annotations[v1alpha1.ReleasedTokenAnnotation], 10, 64)
	if err != nil || c.Spec.LeaseDurationSeconds == nil {
		return 0
	}
	return max(token, 0)
}

// Releases reports whether a LockClaim states the release of its hold, by its token or with AnyToken. Clients do that
// only for a Shared hold of a single lock.
func Releases(c *v1alpha1.LockClaim, h v1alpha1.Hold) bool {
	if h.Mode != v1alpha1.Shared || request.IsMultiLock(c.Spec.LockName) {
		return false
	}
	token := ReleasedToken(c)
	namesHold := token != 0 && token == h.FencingToken
	return namesHold || token == AnyToken
}
