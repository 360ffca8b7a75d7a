package upgrade

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// rollOut replaces the running replicas one at a time, as their Deployment does. It returns the functions that stop the new ones.
func (s *releasedCluster) rollOut(t *testing.T, running []func(), name, program string) (started []func()) {
	t.Helper()
	for _, stop := range running {
		started = append(started, s.startController(t, name, program))
		stop()
		fixture.Must(t, s.AwaitGate(t.Context()))
	}
	return started
}

// The upgrade and the rollback of two replicas follow docs/operations/upgrade.md, while pauses of both plugins and a held-back Job
// are in use. No Job starts until the last pause has ended.
func TestUpgradePage_PausesAndHeldBackJobs(t *testing.T) {
	s := newReleasedCluster(t)
	shell := s.documentedShell(t)
	oldPlugin := func(args string) { runScript(t, shell, s.plugin+" -n work "+args) }
	newPlugin := func(args string) { runScript(t, shell, "kubectl distlock -n work "+args) }
	replicas := []func(){s.startController(t, "released", s.manager), s.startController(t, "released", s.manager)}
	s.CreateLock("jobs")
	oldPlugin("pause jobs --id=before --for=1h")
	s.jobOn(t, "waiter")
	s.jobOn(t, "postponed")
	oldPlugin("pause job/postponed --reason=later")

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	replicas = s.rollOut(t, replicas, "new", env.BuildController(t))
	newPlugin("pause jobs --id=window --for=1h")
	newPlugin("pause jobs --id=freeze")
	newPlugin("resume jobs --id=before")

	fixture.Must(t, s.Install(t.Context(), s.tree))
	for _, stop := range s.rollOut(t, replicas, "old", s.manager) {
		t.Cleanup(stop)
	}
	oldPlugin("resume jobs --id=window")
	s.AwaitClaim("distlock-pause-jobs.freeze", v1alpha1.ReasonGranted)
	s.AwaitJob("waiter", "waiting", func(j *batchv1.Job) bool { return fixture.Token(j) == 0 })
	oldPlugin("resume jobs --id=freeze")
	s.finish(t, "waiter")
	s.AwaitJob("waiter", "complete", fixture.Complete)
	s.AwaitJob("postponed", "held back", workload.IsHeldBack)
	oldPlugin("resume job/postponed")
	s.finish(t, "postponed")
	s.AwaitJob("postponed", "complete", fixture.Complete)
}
