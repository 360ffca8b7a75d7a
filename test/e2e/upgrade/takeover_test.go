package upgrade

import (
	"context"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Helm takes over an installation from kubectl, and then upgrades it, while a lock is in use. If the takeover has left old
// entries in the policies, doctor's advice removes them, also if those entries have made Helm fail.
func TestTakeover_ThenUpgrade_Weekly(t *testing.T) {
	for name, c := range map[string]struct {
		helm                      func(*testing.T, *cluster.Cluster) func(context.Context, ...string) (string, error)
		withNewChart              bool
		takeover, upgrade, repair string // flags
	}{
		"Helm 3":                  {helm: env.Helm},
		"Helm 4":                  {helm: env.Helm4, takeover: "--server-side=false"},
		"Helm 3, another version": {helm: env.Helm, withNewChart: true, repair: "--force"},
		"Helm 4, server-side": {
			helm: env.Helm4, takeover: "--force-conflicts", upgrade: "--force-conflicts", repair: "--server-side=false --force-replace",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.helm(t, nil) // or the test ends here
			s := newReleasedCluster(t)
			tryHelm := func(command, chart, flags string) error {
				args := []string{command, "distlock", chart, "--namespace=" + v1alpha1.ControllerNamespace, "--set=image.tag=1"}
				_, err := c.helm(t, s.Cluster)(t.Context(), append(args, strings.Fields(flags)...)...)
				return err
			}
			// An old variable can refer to one that now comes after it. The API server then rejects that policy.
			beforeRepair := func(command, chart, flags string) {
				err := tryHelm(command, chart, flags)
				if err != nil && (c.repair == "" || !strings.Contains(err.Error(), "compilation failed")) {
					t.Fatal(err)
				}
			}
			stopOld := s.startController(t, "old", s.manager)
			s.CreateLock("jobs")
			s.jobOn(t, "first")
			s.AwaitLock("jobs", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
			s.jobOn(t, "second")
			before := s.AwaitLock("jobs", "awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

			chart := filepath.Join(s.tree, "charts", "distlock")
			if c.withNewChart {
				chart = env.Chart(t)
			}
			beforeRepair("install", chart, "--take-ownership "+c.takeover)
			beforeRepair("upgrade", env.Chart(t), c.upgrade)
			if c.repair != "" {
				if report := s.doctorReport(t); strings.Contains(report, "PolicyModified") && !strings.Contains(report, c.repair) {
					t.Errorf("doctor does not advise %s:\n%s", c.repair, report)
				}
				fixture.Must(t, tryHelm("upgrade", env.Chart(t), c.repair))
			}
			if report := s.doctorReport(t); strings.Contains(report, "PolicyModified") {
				t.Fatalf("the policies are not those of the chart:\n%s", report)
			}

			stopOld()
			defer s.startController(t, "new", env.BuildController(t))()
			now := s.AwaitLock("jobs", "stored", func(*v1alpha1.DistLock) bool { return true })
			if !reflect.DeepEqual(now.Status.Holders, before.Status.Holders) || !reflect.DeepEqual(now.Status.Queue, before.Status.Queue) {
				t.Errorf("before the upgrade %+v, after it %+v", before.Status, now.Status)
			}
			s.finish(t, "first")
			s.AwaitLock("jobs", "passed on", func(l *v1alpha1.DistLock) bool {
				return len(l.Status.Holders) == 1 && l.Status.Holders[0].Ref.Name == "second" && l.Status.FencingToken > before.Status.FencingToken
			})
		})
	}
}

// doctorReport returns doctor's findings as JSON. The command fails if any of them is a problem.
func (s *releasedCluster) doctorReport(t *testing.T) string {
	t.Helper()
	report, _ := s.documentedShell(t)("kubectl distlock doctor -o json")
	if !strings.Contains(report, `"gate"`) {
		t.Fatalf("doctor has not checked the policies:\n%s", report)
	}
	return report
}
