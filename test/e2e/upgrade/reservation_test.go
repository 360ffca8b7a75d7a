package upgrade

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Older replicas and clients don't know a reservation's end, so they keep its hold, and a new replica ends it.
func TestUpgrade_ReservationWithOlderReplica(t *testing.T) {
	s := newReleasedCluster(t, thirdRelease)
	defer s.startController(t, "old", s.manager)()
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	s.CreateLock("programs")
	plugin := func(program string, args ...string) error {
		return run(t.Context(), s.dir, program, append([]string{"--kubeconfig", s.Kubeconfig(), "-n", s.namespace}, args...)...)
	}
	fixture.Must(t, plugin(env.BuildPlugin(t), "acquire", "programs", "--shared", "--for", "1h", "--reason", "load test", "--claim", "mine"))
	stopNew := s.startController(t, "new", env.BuildController(t))
	described := func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Attributions) == 1 && l.Status.Attributions[0].EndTime != nil
	}
	s.AwaitLock("programs", "as expected", described)
	stopNew()

	fixture.Must(t, plugin(s.plugin, "run", "programs", "--shared", "--", "true")) // its writes drop the attribution
	if err := plugin(s.plugin, "run", "programs", "--no-wait", "--", "true"); err == nil || !strings.Contains(err.Error(), "LockClaim/mine") {
		t.Fatalf("an older client got: %v", err)
	}
	defer s.startController(t, "restarted", env.BuildController(t))()
	s.AwaitLock("programs", "as expected", described)
	_, err := s.Kubectl(t.Context(), "annotate", "-n", s.namespace, "--overwrite", "lockclaim/mine", v1alpha1.HoldForAnnotation+"=1s")
	fixture.Must(t, err)
	fixture.Must(t, plugin(s.plugin, "run", "programs", "--wait", "1m", "--", "true"))
}
