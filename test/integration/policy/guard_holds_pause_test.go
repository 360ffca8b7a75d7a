package policy

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The CRD accepts any Job beside a pause, because a lock does not show which pause a Job names. Under hold ownership, a pod
// cannot make such a grant. It can still leave the queue while a Job is running during the pause.
func TestGuardHolds_GrantDuringPause(t *testing.T) {
	ns := guardedNamespace(t)
	me := newCaller(t, ns, "me", holder)
	pause := v1alpha1.Waiter{Owner: protocol.ClaimOwner("1"), Mode: v1alpha1.Exclusive, Permits: 1, Ref: protocol.ClaimRef(protocol.PauseName("a", "fix"), "1")}
	job := v1alpha1.Waiter{Owner: protocol.JobOwner("job", "2"), Mode: v1alpha1.Exclusive, Permits: 1, Ref: protocol.JobRef("job", "2")}
	own := me.claim("own", v1alpha1.Exclusive)
	lock := stored(t, ns, v1alpha1.DistLockSpec{}, []v1alpha1.Waiter{pause}, []v1alpha1.Waiter{job, own})
	grantJob := writeOf(t, func(s protocol.State) (protocol.State, error) {
		next, err := s.WithoutPause().Grant(job, s.Status.Holders[0].AcquireTime.Time)
		next.Status.Holders = slices.Concat(next.Status.Holders, s.Status.Holders)
		return next, err
	})
	expect(t, try(t, me, lock, grantJob), "status.holders: only the controller grants a paused lock")

	grantJob(lock)
	fixture.Must(t, admin.Status().Update(t.Context(), lock))
	leave := writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Leave(own.Owner), nil })
	expect(t, try(t, me, lock, leave), "")
}
