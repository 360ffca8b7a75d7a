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

// With if-outdated: Fail, a rerun fails for a changed pod spec, but not for a suspension. Without it, a rerun costs no read.
func TestStartVerdict_Rerun(t *testing.T) {
	for name, c := range map[string]struct {
		fails  bool
		change *protocol.CronJobChange
		want   protocol.StartAnswer
	}{
		"without the option": {want: protocol.GoOn},
		"not read yet":       {fails: true, want: protocol.ReadCronJob},
		"changed":            {fails: true, change: &protocol.CronJobChange{PodSpec: true}, want: protocol.FailAsOutdated},
		"suspended":          {fails: true, change: &protocol.CronJobChange{Suspended: true}, want: protocol.GoOn},
	} {
		facts := protocol.StartFacts{Rerun: true, CronJob: c.change, Grant: &protocol.UnusedGrant{FailsIfOutdated: c.fails}}
		if got := facts.Verdict(); got.Answer != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
