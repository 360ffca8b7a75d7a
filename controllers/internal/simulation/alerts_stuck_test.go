package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// The causes of the state Stuck raise the alerts that the page on monitoring lists. TestAlerts_JobCanNeverRun_Slow has
// those of the lock and its hub, and TestLostNode_Alert_Slow has the lost node.
func TestAlerts_StuckLock_Slow(t *testing.T) {
	t.Parallel()
	holderWith := func(o obstacle) func(*scene) {
		return func(s *scene) {
			s.lock(spec{StartTimeoutSeconds: new(int32(0))}, "a")
			s.local.submit(request{kind: job, locks: "a", obstacle: o})
			s.runFor(3 * time.Second)
			s.block(request{locks: "a"})
		}
	}
	notStarted := []alert{problemAlert("a", "HolderNotStarted")}
	for name, c := range map[string]struct {
		arrange func(*scene)
		problem string
		want    []alert
	}{
		"holder has a bad image": {arrange: holderWith(badImage), problem: diagnosis.HolderStuck, want: notStarted},
		"holder has no pod":      {arrange: holderWith(rejectedPod), problem: diagnosis.HolderStuck, want: notStarted},
		"controller is down": {
			arrange: func(s *scene) {
				s.lock(spec{}, "a")
				s.local.crashControllers()
				s.block(request{locks: "a"})
			},
			problem: diagnosis.ControllerStalled, want: []alert{{name: "DistLockControllerDown"}},
		},
		"revoked claim": {
			arrange: func(s *scene) {
				s.strayClaim(nil)
				s.local.revoke("a")
			},
			problem: diagnosis.HolderStuck,
		},
		"wait cycle": {arrange: deadlock.arrange, problem: diagnosis.WaitCycle},
	} {
		t.Run(name, func(t *testing.T) {
			r := &recording{interval: time.Minute}
			simulate(t, 0, func(w *world) {
				s := &scene{world: w}
				c.arrange(s)
				r.record(s.world, 20*time.Minute)
				if !s.user.reports(c.problem) {
					s.failf("doctor does not report %s:\n%s", c.problem, s.user.said())
				}
			})
			r.expectAlerts(t, map[time.Duration][]alert{20 * time.Minute: c.want})
		})
	}
}
