package upgrade

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// awaitHolders waits until the lock jobs is held by exactly the objects with these names, in this order.
func (s *releasedCluster) awaitHolders(names ...string) *v1alpha1.DistLock {
	return s.AwaitLock("jobs", "held by "+strings.Join(names, " and "), func(l *v1alpha1.DistLock) bool {
		return slices.EqualFunc(l.Status.Holders, names, func(h v1alpha1.Hold, name string) bool { return h.Ref.Name == name })
	})
}

// Two replicas run the Jobs that name a pause one at a time, and a later pause waits for them. The previous release then
// takes over while such a Job is running. Its replicas and its plugin keep the holds, and keep the waiters out.
func TestRollback_JobDuringPause(t *testing.T) {
	s := newReleasedCluster(t)
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	replicas := []func(){s.startController(t, "new", env.BuildController(t)), s.startController(t, "new", env.BuildController(t))}
	fixture.Must(t, s.AwaitGate(t.Context()))
	shell := s.documentedShell(t)
	oldPlugin := s.plugin + " -n work "
	mustFail := func(command, message string) {
		t.Helper()
		if out, err := shell(command + " 2>&1"); err == nil || !strings.Contains(out, message) {
			t.Fatalf("%s: got %v and %q, want a failure with %q", command, err, out, message)
		}
	}
	submit := func(name string) {
		job := s.job(name)
		job.Annotations[v1alpha1.DuringPauseAnnotation] = "fix"
		s.Create(job)
	}
	pause := protocol.PauseName("jobs", "fix")
	s.CreateLock("jobs")
	runScript(t, shell, "kubectl distlock -n work pause jobs --id=fix")
	s.jobOn(t, "waiter")
	submit("first")
	s.AwaitJob("first", "running", fixture.Running)
	submit("second")
	fixture.AwaitEvent(t, s.admin, s.namespace, "WaitingForLock", "held by Job/first with")
	mustFail("kubectl distlock -n work pause jobs --id=restore --wait=1s", "still held by Job/first")
	s.finish(t, "first")
	s.AwaitJob("second", "running", fixture.Running)
	before := s.awaitHolders("second", pause)

	fixture.Must(t, s.Install(t.Context(), s.tree))
	for _, stop := range s.rollOut(t, replicas, "old", s.manager) {
		t.Cleanup(stop)
	}
	mustFail(oldPlugin+"pause jobs --id=restore --wait=1s", "still held by Job/second")
	mustFail(oldPlugin+"run jobs --wait=1s -- true", "paused")
	s.jobOn(t, "later")
	after := s.AwaitLock("jobs", "awaited by both Jobs", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 2 && l.Status.Queue[1].Ref.Name == "later"
	})
	if !reflect.DeepEqual(after.Status.Holders, before.Status.Holders) {
		t.Errorf("the holds were %+v, and are %+v", before.Status.Holders, after.Status.Holders)
	}

	s.finish(t, "second")
	s.awaitHolders(pause)
	s.AwaitJob("waiter", "waiting", func(j *batchv1.Job) bool { return fixture.Token(j) == 0 })
	runScript(t, shell, oldPlugin+"resume jobs --id=fix")
	s.AwaitJob("waiter", "running", fixture.Running)
}
