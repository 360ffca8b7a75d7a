package protocol_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A Job that cannot start fails at the earliest of its limits.
func TestStartLimits_EarliestLimitFails(t *testing.T) {
	limits := protocol.StartLimits{
		Lock:           v1alpha1.DistLockSpec{MaxHoldPolicy: v1alpha1.MaxHoldFail, MaxHoldSeconds: new(int32(600))},
		ActiveDeadline: time.Hour,
	}
	if got := limits.WhyFailed(); !strings.Contains(got, "maxHoldSeconds (600)") {
		t.Errorf("got %q, want the lock's limit", got)
	}
}
