package upgrade

import (
	"maps"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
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

// After a rollback, a Job that this release has resumed can be corrected and copied, and starts. The time for which it was
// held back does not pass to the copy.
func TestRollback_ResumedJob(t *testing.T) {
	s := newReleasedCluster(t)
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stopNew := s.startController(t, "new", env.BuildController(t))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	s.CreateLock("jobs")
	s.jobOn(t, "first")
	s.AwaitJob("first", "running", func(j *batchv1.Job) bool { return j.Status.Active == 1 })
	s.CreateJob(s.job("resumed"), func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
	runScript(t, s.documentedShell(t), "kubectl distlock resume job/resumed -n "+s.namespace)
	resumed := s.AwaitJob("resumed", "queued", func(j *batchv1.Job) bool { return request.FromJob(j).WaitsSinceResume() })
	stopNew()

	fixture.Must(t, s.Install(t.Context(), s.tree))
	defer s.startController(t, "old", s.manager)()
	copyOf := func() *batchv1.Job {
		job := s.job("copy")
		job.Namespace, job.Annotations = s.namespace, maps.Clone(resumed.Annotations)
		return job
	}
	fixture.Until(t, "the previous gate, which keeps the time of the resume, is in effect", func() bool {
		job := copyOf()
		return s.admin.Create(t.Context(), job, client.DryRunAll) == nil && job.Annotations[v1alpha1.ResumedAtAnnotation] != ""
	})
	copied := copyOf()
	s.Create(copied)
	if r := request.FromJob(copied); r.WaitsSinceResume() {
		t.Errorf("the copy has the request %+v", r)
	}
	correction := client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/lock": "corrected"}}}`))
	if err := s.admin.Patch(t.Context(), resumed, correction); !apierrors.IsInvalid(err) {
		t.Errorf("a forced apply would not replace the Job after %v", err)
	}
	for _, name := range []string{"first", "resumed", "copy"} {
		s.finish(t, name)
	}
	for _, name := range []string{"resumed", "copy"} {
		s.AwaitJob(name, "complete", fixture.Complete)
	}
}
