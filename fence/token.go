package fence

import (
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ErrStaleToken means that the resource has seen a greater token. The caller has lost the lock
// and must not retry with this token. This package returns it as a [*StaleTokenError].
//
// If new holders are rejected too, the mark comes from another lock. Either several keys of a
// per-key lock share one resource name, or the data has outlived its lock, as after a copy to
// another environment or a move to a new cluster. For the remedies, see
// https://github.com/distlock-dev/distlock/blob/main/docs/services/transactions.md#when-valid-holders-are-rejected
var ErrStaleToken = errors.New("stale fencing token")

// StaleTokenError describes a rejected token. It matches [ErrStaleToken].
type StaleTokenError struct {
	// Resource is the name given to [Dialect.Advance], or NAMESPACE/NAME of an object.
	Resource string
	// Token is the rejected token.
	Token int64
	// Mark is the greatest token that the resource has seen.
	Mark int64
}

// Error names the resource, the token and the mark.
func (e *StaleTokenError) Error() string {
	return fmt.Sprintf("fence: %s: %v %d, the resource has seen %d", e.Resource, ErrStaleToken, e.Token, e.Mark)
}

// Unwrap returns [ErrStaleToken].
func (e *StaleTokenError) Unwrap() error { return ErrStaleToken }

// checkToken rejects values outside the range of fencing tokens.
func checkToken(token int64) error {
	if token < 1 || token > v1alpha1.MaxToken {
		return fmt.Errorf("fence: %d is not a fencing token: must be from 1 to %d", token, int64(v1alpha1.MaxToken))
	}
	return nil
}
