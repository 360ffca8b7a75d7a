package reconciler

import (
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// ErrStale means that a Job or lock has changed since it was read, or can't be changed yet. The caller must read and
// decide again.
var ErrStale = errors.New("the object has changed since it was read")

// staleError is ErrStale with a cause, which may be nil. The cause is not a failure of the reconcile.
type staleError struct{ cause error }

// Error implements error.
func (e staleError) Error() string {
	if e.cause == nil {
		return ErrStale.Error()
	}
	return ErrStale.Error() + ": " + e.cause.Error()
}

// Is matches ErrStale.
func (staleError) Is(target error) bool { return target == ErrStale }

// Unwrap returns the cause.
func (e staleError) Unwrap() error { return e.cause }

func isStale(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, ErrStale)
}

// staleRetryDelay is the retry delay after a Job update that was stale or premature. It is a fallback, because the
// Job's next change usually triggers a reconcile.
const staleRetryDelay = time.Second

// splitStale separates ErrStale from other errors, also within joined ones, and converts it to a retry delay.
func splitStale(errs []error) (time.Duration, error) {
	var retryAfter time.Duration
	var others []error
	for _, err := range errs {
		joined, isJoined := err.(interface{ Unwrap() []error })
		switch {
		case !errors.Is(err, ErrStale):
			others = append(others, err)
		case isJoined:
			retryAfter, err = splitStale(joined.Unwrap())
			others = append(others, err)
		default:
			retryAfter = staleRetryDelay
		}
	}
	return retryAfter, errors.Join(others...)
}
