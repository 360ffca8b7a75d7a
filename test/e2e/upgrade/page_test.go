package upgrade

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// rollOut replaces the running replicas one at a time, as their Deployment does. It returns the functions that stop the new ones.
func (s *releasedCluster) rollOut(t *testing.T, running []func(), name, program string) (started []func()) {
	t.Helper()
	for _, stop := range running {
		replica := s.startReplica(t, name, program)
		started = append(started, func() { fixture.Must(t, replica.Stop()) })
		awaitPoliciesProbe(t, replica, http.StatusOK)
		stop()
		fixture.Must(t, s.AwaitGate(t.Context()))
	}
	return started
}

// awaitPoliciesProbe waits until a replica's readiness check of the policies has the given HTTP status.
func awaitPoliciesProbe(t *testing.T, r *faults.Replica, status int) {
	t.Helper()
	fixture.Until(t, "the readiness check of the policies is "+http.StatusText(status), func() bool {
		probe, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.Probes+"/readyz/policies", http.NoBody)
		fixture.Must(t, err)
		response, err := http.DefaultClient.Do(probe)
		if err != nil {
			return false
		}
		fixture.Must(t, response.Body.Close())
		return response.StatusCode == status
	})
}

// During an upgrade and during a rollback, the running replicas find that the policies differ from their own. They still gate and
// serve Jobs, and each replacement becomes ready, so the rollout finishes.
func TestUpgradePage_JobsWhilePoliciesDiffer(t *testing.T) {
	s := newReleasedCluster(t)
	s.CreateLock("jobs")
	type version struct{ name, tree, program string }
	old := version{name: "old", tree: s.tree, program: s.manager}
	current := version{name: "new", tree: env.Root(t), program: env.BuildController(t)}
	replicas := []*faults.Replica{s.startReplica(t, old.name, old.program), s.startReplica(t, old.name, old.program)}
	for _, next := range []version{current, old} {
		fixture.Must(t, s.Install(t.Context(), next.tree))
		fixture.Must(t, s.AwaitGate(t.Context()))
		status := http.StatusOK // a replica that serves the webhook has to stay in its Service
		if !s.byWebhook && guardOfJobsDiffers(t, old.tree, current.tree) {
			status = http.StatusInternalServerError
		}
		for _, r := range replicas {
			awaitPoliciesProbe(t, r, status)
		}
		for i, replaced := range replicas {
			s.expectJobsInTurn(t, fmt.Sprint(next.name, "-", i))
			replicas[i] = s.startReplica(t, next.name, next.program)
			awaitPoliciesProbe(t, replicas[i], http.StatusOK)
			fixture.Must(t, replaced.Stop())
			fixture.Must(t, s.AwaitGate(t.Context()))
		}
	}
}

// guardOfJobsDiffers reports whether two trees differ in the policy that every replica needs.
func guardOfJobsDiffers(t *testing.T, a, b string) bool {
	t.Helper()
	textIn := func(tree string) string {
		text, err := os.ReadFile(filepath.Join(tree, "config", "policy", "guard-jobs.yaml"))
		fixture.Must(t, err)
		return string(text)
	}
	return textIn(a) != textIn(b)
}

// expectJobsInTurn checks that a Job waits for another, and then completes.
func (s *releasedCluster) expectJobsInTurn(t *testing.T, prefix string) {
	t.Helper()
	first, second := prefix+"-first", prefix+"-second"
	s.jobOn(t, first)
	s.AwaitJob(first, "running", fixture.Running)
	s.jobOn(t, second)
	s.AwaitLock("jobs", "awaited by "+second, func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	s.AwaitJob(second, "waiting", workload.IsWaiting)
	s.finish(t, second)
	s.finish(t, first)
	s.AwaitJob(second, "complete", fixture.Complete)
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
