package protocol_test

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A revoked Job without retries fails, unless it is held back or already requeued. A Job that its suspension would complete always fails.
func TestRevokedJob_Failure(t *testing.T) {
	for name, c := range map[string]struct {
		job  protocol.RevokedJob
		want protocol.RevocationFailure
	}{
		"with retries":     {},
		"without retries":  {job: protocol.RevokedJob{HasNoRetries: true}, want: protocol.RevocationFailure{Reason: v1alpha1.ReasonRevoked, OnlyIfItHasRun: true}},
		"held back":        {job: protocol.RevokedJob{HasNoRetries: true, Postponed: true}},
		"already requeued": {job: protocol.RevokedJob{HasNoRetries: true, WasRequeued: true}},
		"would complete": {
			job:  protocol.RevokedJob{CompletesIfSuspended: true, Policy: v1alpha1.MaxHoldRequeue},
			want: protocol.RevocationFailure{Reason: v1alpha1.ReasonRevoked},
		},
	} {
		if got := c.job.Failure(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
