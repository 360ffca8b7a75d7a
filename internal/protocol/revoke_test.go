package protocol

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Whether a Job has run matters only at the moment when maxHoldSeconds revokes its hold, and not if it yields.
func TestFailsIfItHasRun_Holds(t *testing.T) {
	spec := v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))}
	job := v1alpha1.Hold{Ref: JobRef("mail", "1")}
	hubLimit := v1alpha1.Revocation{Reason: v1alpha1.ReasonMaxHoldExceeded}
	for name, c := range map[string]struct {
		hold  v1alpha1.Hold
		facts HoldFacts
		want  bool
	}{
		"at the limit":                {hold: job, facts: HoldFacts{Held: time.Minute}, want: true},
		"at the hub's limit":          {hold: job, facts: HoldFacts{RevokedAtHub: hubLimit}, want: true},
		"yielding at the hub's limit": {hold: job, facts: HoldFacts{RevokedAtHub: hubLimit, Yield: YieldAndRequeue}},
		"revoked at the hub":          {hold: job, facts: HoldFacts{RevokedAtHub: v1alpha1.Revocation{Reason: v1alpha1.ReasonRevoked}}},
		"before it":                   {hold: job, facts: HoldFacts{Held: time.Second, MustStop: v1alpha1.RevokedForJob}},
		"ended":                       {hold: job, facts: HoldFacts{Held: time.Minute, Ended: true}},
		"yielding":                    {hold: job, facts: HoldFacts{Held: time.Minute, Yield: YieldAndRequeue}},
		"revoked already":             {hold: v1alpha1.Hold{Ref: job.Ref, RevokeTime: &metav1.MicroTime{}}, facts: HoldFacts{Held: time.Minute}},
		"a claim":                     {hold: v1alpha1.Hold{Ref: ClaimRef("script", "2")}, facts: HoldFacts{Held: time.Minute}},
	} {
		c.facts.MayHaveRun = true
		if needed, fails := FailsIfItHasRun(spec, c.hold, c.facts), failsAtMaxHold(spec, c.hold, c.facts); needed != c.want || fails != c.want {
			t.Errorf("%s: needs the fact: %t, fails: %t", name, needed, fails)
		}
	}
}

// A hub's limit fails a Job that has not run only with the policy Fail on either lock, and no Job with the policy Requeue.
func TestFailsAtMaxHold_HubLimit(t *testing.T) {
	job := v1alpha1.Hold{Ref: JobRef("mail", "1")}
	for name, c := range map[string]struct {
		hub, member       v1alpha1.MaxHoldPolicy
		hasRun, postponed bool
		want              bool
	}{
		"has run":               {hasRun: true, want: true},
		"has not run":           {},
		"held back":             {hasRun: true, postponed: true},
		"Fail at the hub":       {hub: v1alpha1.MaxHoldFail, want: true},
		"Fail in the member":    {member: v1alpha1.MaxHoldFail, want: true},
		"Requeue at the hub":    {hub: v1alpha1.MaxHoldRequeue, hasRun: true},
		"Requeue in the member": {member: v1alpha1.MaxHoldRequeue, hasRun: true},
	} {
		revocation := v1alpha1.Revocation{Reason: v1alpha1.ReasonMaxHoldExceeded, MaxHoldPolicy: c.hub}
		facts := HoldFacts{RevokedAtHub: revocation, MayHaveRun: c.hasRun, Postponed: c.postponed}
		if got := failsAtMaxHold(v1alpha1.DistLockSpec{MaxHoldPolicy: c.member}, job, facts); got != c.want {
			t.Errorf("%s: fails: %t, want %t", name, got, c.want)
		}
	}
}
