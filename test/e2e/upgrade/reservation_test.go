package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Older replicas and clients don't know a reservation's end, so they keep its hold, and a new replica ends it.
func TestUpgrade_ReservationWithOlderReplica_Weekly(t *testing.T) {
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

// A 0.5.0 replica and client don't know spec.holdSeconds. The replica ends the hold no earlier than requested, and the
// client sees its end.
func TestUpgrade_HoldSecondsWithOlderReplica_Weekly(t *testing.T) {
	s := newReleasedCluster(t, fifthRelease)
	defer s.startController(t, "old", s.manager)()
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	s.CreateLock("programs")
	newClaim := func(name string, seconds int32) *v1alpha1.LockClaim {
		return &v1alpha1.LockClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: name},
			Spec:       v1alpha1.LockClaimSpec{LockName: "programs", HoldSeconds: &seconds},
		}
	}
	fixture.Until(t, "the new CRD and gate are in effect", func() bool {
		probe := newClaim("probe", 1)
		return s.admin.Create(t.Context(), probe, client.DryRunAll) == nil && probe.Annotations[v1alpha1.HoldForAnnotation] != ""
	})
	s.Create(newClaim("long", 300))
	long := s.AwaitClaim("long", v1alpha1.ReasonGranted)
	s.Create(newClaim("short", 3))
	short := s.AwaitClaim("short", v1alpha1.ReasonWaiting)

	cmd := exec.CommandContext(t.Context(), s.plugin, "--kubeconfig", s.Kubeconfig(), "-n", s.namespace, "run", "programs", "--reentrant", "--no-wait", "--", "true")
	cmd.Env = append(os.Environ(), "DISTLOCK_NAME=programs", fmt.Sprint("DISTLOCK_FENCING_TOKEN=", long.Status.FencingToken))
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "the reservation ends in") {
		t.Fatalf("the older client did not see the end: %v\n%s", err, out)
	}
	s.AwaitLock("programs", "still held", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].FencingToken == long.Status.FencingToken
	})
	released := time.Now()
	fixture.Must(t, s.admin.Delete(t.Context(), long))
	fixture.AwaitGone(t, s.admin, short)
	if held := time.Since(released); held < 3*time.Second {
		t.Errorf("a hold of 3 seconds ended after %s", held)
	}
}
