package containers

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// The claim of a standby's killed container expires although its pod remains. The restarted container keeps its own
// claim, and follows the leader without waiting for a lease.
func TestStandby_KilledContainerLeavesQueue(t *testing.T) {
	s := newNodeFixture(t)
	keepLeader(t)
	s.account()
	s.lock("ledger")
	flags := []string{"-lease=1h", "-for=1h"}
	leader := s.holder("leader", "ledger", flags)
	s.awaitEntry(1, guard.Started, "leader")
	s.holder("standby", "ledger", flags, func(p *corev1.PodSpec) { p.RestartPolicy = corev1.RestartPolicyAlways })
	fixture.Until(t, "the standby has marked its claim", func() bool {
		var claims v1alpha1.LockClaimList
		fixture.Must(t, c.List(t.Context(), &claims, client.InNamespace(s.ns)))
		return len(claims.Items) == 1 && lockclaim.IsUnconfirmed(&claims.Items[0])
	})

	killed := s.signal("KILL", "standby")
	s.untilWaiting("ledger", 2)
	s.untilWaiting("ledger", 1)
	expired := s.logTime()
	fixture.Must(t, c.Delete(t.Context(), leader))
	next := s.awaitEntry(1, guard.Started, "standby")
	s.expectNoOverlap()
	t.Logf("the dead waiter left after %s, and the failover took %s", formatDuration(expired-killed), formatDuration(next.At-expired))
}
