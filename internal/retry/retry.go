// Package retry is the retry policy of the Go client, the plugin and the controller's watches: which API errors are
// temporary, and for how long.
package retry

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// RequestTimeout bounds an API request where no lease determines the timeout.
const RequestTimeout = 10 * time.Second

// Backoff returns the delays between attempts at a failing API server.
func Backoff() wait.Backoff {
	return wait.Backoff{Duration: 50 * time.Millisecond, Factor: 2, Jitter: 0.5, Steps: 7, Cap: 3 * time.Second}
}

// Sleep waits for d or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// Loop is the state of one retry loop. It is not safe for concurrent use.
type Loop struct {
	nextDelay   wait.DelayFunc
	deniedSince *time.Duration // nil unless the last attempt was denied
}

// NewLoop returns a Loop before its first attempt.
func NewLoop() *Loop {
	return &Loop{nextDelay: Backoff().DelayWithReset(clock.RealClock{}, time.Minute)}
}

// Sleep waits until the next attempt is due or ctx ends.
func (l *Loop) Sleep(ctx context.Context) { Sleep(ctx, l.nextDelay()) }

// Delay returns the time until the attempt that follows a failure. It honors Retry-After.
func (l *Loop) Delay(err error) time.Duration { return max(l.nextDelay(), After(err)) }

// After returns the delay that the API server has requested with Retry-After, or zero.
func After(err error) time.Duration {
	seconds, _ := apierrors.SuggestsClientDelay(err)
	return time.Duration(seconds) * time.Second
}

// IsResponse reports whether an error is a response from the API server or a proxy.
func IsResponse(err error) bool {
	_, ok := errors.AsType[*apierrors.StatusError](err)
	return ok
}

// Permanent records an attempt's result at a monotonic time, and reports whether retrying is futile.
// It tolerates authorization errors for a while, because a starting API server denies everything.
func (l *Loop) Permanent(err error, now time.Duration) bool {
	switch {
	case !Rejected(err):
		l.deniedSince = nil
		return false
	case !apierrors.IsForbidden(err) && !apierrors.IsUnauthorized(err):
		return true
	case l.deniedSince == nil:
		l.deniedSince = &now
	}
	return now-*l.deniedSince > RequestTimeout
}

// Rejected reports whether the API server stored nothing and would reject the request again. After
// any other error except a conflict, the outcome of a write is unknown.
func Rejected(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || apierrors.IsInvalid(err) ||
		apierrors.IsBadRequest(err) || apierrors.IsNotFound(err) || apierrors.IsMethodNotSupported(err) ||
		apierrors.IsNotAcceptable(err) || apierrors.IsUnsupportedMediaType(err) || apierrors.IsRequestEntityTooLargeError(err)
}

// DeniedByPolicy reports whether an admission policy, such as distlock-guard-holds, denied a write.
// Unlike an authorization error, such a denial has a cause.
func DeniedByPolicy(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && apierrors.IsForbidden(err) && status.ErrStatus.Details != nil && len(status.ErrStatus.Details.Causes) > 0
}

// Classify makes a failed request's error match ErrUnavailable, unless the API server rejected it.
func Classify(err error) error {
	if Rejected(err) { // package transport has classified a 401
		return err
	}
	return lockerr.Unavailable(err)
}
