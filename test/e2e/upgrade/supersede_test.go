package upgrade

import (
	"maps"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A replica that ignores supersede groups keeps their order and starts no superseded Job.
func TestUpgrade_SupersedeWithOlderReplica_Weekly(t *testing.T) {
	s := newReleasedCluster(t, secondRelease)
	defer s.startController(t, "old", s.manager)()
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stopNew := s.startController(t, "new", env.BuildController(t))
	s.CreateLock("site")
	create := func(name string, request annotations) *batchv1.Job {
		j := s.job(name)
		j.Annotations[v1alpha1.LockAnnotation] = "site"
		maps.Copy(j.Annotations, request)
		s.Create(j)
		return j
	}
	holder := create("holder", nil)
	s.refreshUntil(t, holder, func() bool { return holder.Status.Active == 1 })
	backup := create("backup", nil)
	old := create("old", annotations{v1alpha1.SupersedeAnnotation: "deploy", v1alpha1.AheadAnnotation: "10m"})
	// A replica that is still starting orders the Jobs of one second by their last update.
	s.refreshUntil(t, old, func() bool { return len(old.Status.Conditions) > 0 })
	newest := create("newest", annotations{v1alpha1.SupersedeAnnotation: "deploy"})
	s.refreshUntil(t, old, func() bool { return fixture.Finished(old) })
	stopNew()
	s.handOver(t, "holder", map[string]*batchv1.Job{"site": holder}, map[string]*batchv1.Job{"site": newest})
	s.handOver(t, "newest", map[string]*batchv1.Job{"site": newest}, map[string]*batchv1.Job{"site": backup})
	s.finish(t, "backup")
	fixture.Must(t, s.admin.Get(t.Context(), client.ObjectKeyFromObject(old), old))
	if fixture.Token(old) != 0 {
		t.Errorf("the superseded Job was started with token %d", fixture.Token(old))
	}
}
