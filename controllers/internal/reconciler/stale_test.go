package reconciler

import (
	"errors"
	"testing"
)

// A conflict hides its own cause, but not the failure of another write.
func TestSplitStale_JoinedErrors(t *testing.T) {
	conflict, forbidden := errors.New("conflict"), errors.New("forbidden")
	retryAfter, err := splitStale([]error{nil, errors.Join(errors.Join(staleError{conflict}, forbidden), ErrStale)})
	if retryAfter != staleRetryDelay || !errors.Is(err, forbidden) || errors.Is(err, conflict) || errors.Is(err, ErrStale) {
		t.Errorf("got a retry after %s, and the error %v", retryAfter, err)
	}
}
