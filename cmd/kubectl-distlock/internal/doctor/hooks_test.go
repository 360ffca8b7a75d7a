package doctor

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// A hook gets a warning exactly if admission rejects its deletion. The remedy makes it an ordinary lock.
func TestHook_WarningAgreesWithAdmission(t *testing.T) {
	suite.NeedControlPlane(t)
	const helm, argo = "helm.sh/hook", "argocd.argoproj.io/hook"
	remembers, done := v1alpha1.DistLockSpec{Remember: 10}, []string{"schema-42"}
	for name, c := range map[string]struct {
		annotation string
		spec       v1alpha1.DistLockSpec
		done       []string
		warns      bool
	}{
		"Helm":              {annotation: helm, spec: remembers, done: done, warns: true},
		"Argo CD":           {annotation: argo, spec: remembers, done: done, warns: true},
		"keys with records": {annotation: helm, spec: v1alpha1.DistLockSpec{Remember: 10, PerKey: true}, warns: true},
		"keys without":      {annotation: helm, spec: v1alpha1.DistLockSpec{PerKey: true}},
		"no record yet":     {annotation: helm, spec: remembers},
		"no hook":           {annotation: "example.com/hook", spec: remembers, done: done},
	} {
		t.Run(name, func(t *testing.T) {
			p := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
			lock := &v1alpha1.DistLock{ObjectMeta: p.named("database", c.annotation, "hook"), Spec: c.spec}
			fixture.Must(t, p.Create(t.Context(), lock))
			lock.Status.Done = c.done
			fixture.Must(t, p.Status().Update(t.Context(), lock))
			if err := p.Delete(t.Context(), lock, client.DryRunAll); (err != nil) != c.warns {
				t.Errorf("the deletion returns %v", err)
			}
			if !c.warns {
				if report := p.report(t.Context()); strings.Contains(report, "LockIsHook") {
					t.Errorf("doctor reports:\n%s", report)
				}
				return
			}
			p.shows("LockIsHook (warning): DistLock "+p.namespace+"/database", "kubectl annotate -n "+p.namespace+" distlock database "+c.annotation+"-")
			p.follow(remedy.MoveLockOutOfRelease, func() error {
				return p.patch(lock, fmt.Sprintf(`{"metadata": {"annotations": {%q: null}}}`, c.annotation))
			})
			fixture.Must(t, p.Delete(t.Context(), lock, client.DryRunAll))
		})
	}
}
