// Package retry classifies API errors, and bounds retries and cleanup in time.
package retry

import "github.com/distlock-dev/distlock/internal/retry"

// RequestTimeout bounds an API request where no lease determines the timeout.
const RequestTimeout = retry.RequestTimeout

// Loop is the state of one retry loop.
type Loop = retry.Loop

// The retry policy, which the plugin shares.
var (
	After          = retry.After
	Backoff        = retry.Backoff
	Classify       = retry.Classify
	DeniedByPolicy = retry.DeniedByPolicy
	IsResponse     = retry.IsResponse
	NewLoop        = retry.NewLoop
	Rejected       = retry.Rejected
	Sleep          = retry.Sleep
)
