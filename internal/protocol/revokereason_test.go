package protocol

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A stored reason is returned as it is. Without one, the reason is estimated from the rest of the lock.
func TestRevokeReason_StoredOrEstimated(t *testing.T) {
	granted := time.Unix(1000, 0)
	limited := v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))}
	member := v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "hub"}}
	for name, c := range map[string]struct {
		spec         v1alpha1.DistLockSpec
		after        time.Duration
		failure      string
		stored, want v1alpha1.RevokeReason
	}{
		"stored":               {spec: limited, after: time.Minute, stored: v1alpha1.RevokedForJob, want: v1alpha1.RevokedForJob},
		"of a later release":   {after: time.Minute, stored: "Other", want: "Other"},
		"without a limit":      {after: time.Hour, want: v1alpha1.RevokedByAdministrator},
		"before the limit":     {spec: limited, after: 57 * time.Second, want: v1alpha1.RevokedByAdministrator},
		"almost at the limit":  {spec: limited, after: 58 * time.Second, want: v1alpha1.RevokedAtMaxHold},
		"ran without its lock": {want: v1alpha1.RevokedForJob},
		"superseded":           {after: time.Second, failure: v1alpha1.ReasonSupersededWhileRunning, want: v1alpha1.RevokedForJob},
		"failed at a yield":    {after: time.Second, failure: v1alpha1.ReasonMaxHoldExceeded, want: v1alpha1.RevokedForYield},
		"failed by a hub":      {spec: member, after: time.Second, failure: v1alpha1.ReasonMaxHoldExceeded, want: v1alpha1.RevokedAtHubMaxHold},
		"revoked in a member":  {spec: member, after: time.Second, want: v1alpha1.RevokedByAdministrator},
	} {
		h := v1alpha1.Hold{
			Owner: "job", Ref: JobRef("mail", "1"), AcquireTime: metav1.NewMicroTime(granted),
			RevokeTime: new(metav1.NewMicroTime(granted.Add(c.after))), RevokeReason: c.stored,
		}
		s := State{Spec: c.spec, Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{h}}}
		if c.failure != "" {
			s = s.FailJob(h.Owner, c.failure)
		}
		if got := s.RevokeReason(h); got != c.want {
			t.Errorf("%s: the reason is %q, want %q", name, got, c.want)
		}
	}
}

// A second revocation changes neither a reason nor the lack of one. A reason means nothing before a revocation.
func TestRevokeReason_FirstStands(t *testing.T) {
	for _, first := range []v1alpha1.RevokeReason{v1alpha1.RevokedAtMaxHold, ""} {
		s := State{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: "a", RevokeReason: "Forged"}}}}
		if got := s.RevokeReason(s.Status.Holders[0]); got != "" {
			t.Errorf("a hold that is not revoked has the reason %q", got)
		}
		s, _ = s.revokeFor("a", first, time.Now())
		s, _ = s.Revoke("a", time.Now())
		if got := s.Status.Holders[0].RevokeReason; got != first {
			t.Errorf("the reason is %q, want %q", got, first)
		}
	}
}

// A hub tells its member that a hold has reached the limit even if the Job has also yielded, and never for another reason.
func TestRevocationOf_EachReason(t *testing.T) {
	for reason, want := range map[v1alpha1.RevokeReason]string{
		v1alpha1.RevokedAtMaxHold:         v1alpha1.ReasonMaxHoldExceeded,
		v1alpha1.RevokedForYieldAtMaxHold: v1alpha1.ReasonMaxHoldExceeded,
		v1alpha1.RevokedForYield:          v1alpha1.ReasonRevoked,
		v1alpha1.RevokedAtHubMaxHold:      v1alpha1.ReasonRevoked,
		v1alpha1.RevokedForJob:            v1alpha1.ReasonRevoked,
		v1alpha1.RevokedByAdministrator:   v1alpha1.ReasonRevoked,
	} {
		h := v1alpha1.Hold{RevokeTime: new(metav1.NowMicro()), RevokeReason: reason}
		if got := (State{}).RevocationOf(h).Reason; got != want {
			t.Errorf("%s: the member is told %q, want %q", reason, got, want)
		}
	}
}

// The stored reason tells a yield, the lock's limit, both, and a hub's limit apart.
func TestReasonToRevoke_YieldAndLimits(t *testing.T) {
	spec := v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))}
	for want, facts := range map[v1alpha1.RevokeReason]HoldFacts{
		"":                                {},
		v1alpha1.RevokedForYield:          {Yield: YieldAndRequeue},
		v1alpha1.RevokedAtMaxHold:         {Held: time.Minute},
		v1alpha1.RevokedForYieldAtMaxHold: {Yield: YieldAndRequeue, Held: time.Minute},
		v1alpha1.RevokedAtHubMaxHold:      {RevokedAtHub: v1alpha1.Revocation{Reason: v1alpha1.ReasonMaxHoldExceeded}},
	} {
		if got := reasonToRevoke(spec, facts); got != want {
			t.Errorf("%+v: the reason is %q, want %q", facts, got, want)
		}
	}
}
