package quorum

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A round retries the later clusters for at most half of the remaining wait, and for its whole period if the wait has no limit.
func TestLaterRetryPeriod_Deadline(t *testing.T) {
	t.Parallel()
	virtualtime.Run(t, func(t *testing.T) {
		if period := laterRetryPeriod(t.Context()); period < laterRetryTime {
			t.Errorf("without a deadline, the period is %s, want at least %s", period, laterRetryTime)
		}
		limited, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if period := laterRetryPeriod(limited); period != 5*time.Millisecond {
			t.Errorf("with 10ms left, the period is %s", period)
		}
	})
}
