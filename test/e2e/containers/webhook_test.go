package containers

import (
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// The API server reaches the webhook gate through its Service, and accepts its certificate for that name. The other
// suites call the webhook by URL. This test runs before the parallel ones, because it replaces the gate.
func TestWebhook_CalledThroughService(t *testing.T) {
	s := fixtureOn(t, testSite.Nodes()[0])
	shell(t, "kubectl delete mutatingadmissionpolicybindings --all")
	defer s.restorePolicyGate()
	s.untilGated(false)
	shell(t, "kubectl apply --server-side --force-conflicts -k config/older/policy")
	fixture.Until(t, "both replicas serve the webhook", func() bool {
		logs := shell(t, "kubectl logs -n distlock-system -l app.kubernetes.io/component=controller-manager --tail=-1")
		return strings.Count(logs, "Serving the webhook") == 2
	})
	s.untilGated(true)

	s.lock("ledger")
	s.job("holder", "ledger", []string{"-for=10m"})
	holder := s.awaitEntry(1, guard.Started, "holder")
	s.job("waiter", "ledger", nil)
	s.untilWaiting("ledger", 1)
	s.expectOnlyProcess(holder)
	shell(t, "kubectl delete job holder -n "+s.ns)
	s.awaitEntry(1, guard.Ended, "waiter")
	s.expectNoOverlap()
}

// restorePolicyGate replaces the webhook with the mutating policies.
func (s *nodeFixture) restorePolicyGate() {
	s.Helper()
	shell(s.T, "kubectl delete mutatingwebhookconfiguration distlock-gate --ignore-not-found")
	s.untilGated(false)
	shell(s.T, "kubectl apply --server-side --force-conflicts -k config/policy")
	s.untilGated(true)
	untilRolledOut(s)
}

// untilGated waits until a new Job with a lock is suspended, or until that no longer happens.
func (s *nodeFixture) untilGated(want bool) {
	s.Helper()
	fixture.Until(s.T, "the gate has changed", func() bool {
		probe := fixture.Job(s.ns, "probe", "ledger")
		err := c.Create(s.Context(), probe, client.DryRunAll)
		gated := err == nil && fixture.Suspended(probe)
		return gated == want
	})
}
