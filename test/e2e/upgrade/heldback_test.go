package upgrade

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The previous release starts no held-back Job, during the rollout or after a rollback, and lets other Jobs pass it. After
// another upgrade, such a Job can be resumed.
func TestRollback_HeldBackJobs(t *testing.T) {
	s := newReleasedCluster(t)
	shell := s.documentedShell(t)
	stopOld := s.startController(t, "released", s.manager)
	s.CreateLock("jobs")
	s.jobOn(t, "first")
	s.AwaitJob("first", "running", func(j *batchv1.Job) bool { return j.Status.Active == 1 })
	s.jobOn(t, "paused")
	passes := func(name string, heldBack ...string) {
		s.finish(t, name)
		s.jobOn(t, name)
		s.AwaitJob(name, "complete", fixture.Complete)
		for _, other := range heldBack {
			if job := s.AwaitJob(other, "held back", workload.IsHeldBack); fixture.Token(job) != 0 {
				t.Errorf("%s has started", other)
			}
		}
	}

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	runScript(t, shell, "kubectl distlock pause job/paused --reason=upgrade -n "+s.namespace)
	s.finish(t, "first")
	passes("during-rollout", "paused")
	stopOld()
	stopNew := s.startController(t, "new", env.BuildController(t))
	shipped := s.job("shipped")
	shipped.Spec.Suspend = new(true)
	s.Create(shipped)
	stopNew()

	fixture.Must(t, s.Install(t.Context(), s.tree))
	stopOld = s.startController(t, "old", s.manager)
	passes("after-rollback", "paused", "shipped")
	stopOld()

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	defer s.startController(t, "again", env.BuildController(t))()
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	runScript(t, shell, "kubectl distlock resume job/paused job/shipped -n "+s.namespace)
	for _, name := range []string{"paused", "shipped"} {
		s.finish(t, name)
	}
	for _, name := range []string{"paused", "shipped"} {
		s.AwaitJob(name, "complete", fixture.Complete)
	}
}
