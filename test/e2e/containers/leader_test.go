package containers

import (
	"regexp"
	"strings"
	"testing"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The documented commands leave no pod of a release without a lock. Applying the page's manifest then starts a leader
// and a standby, of which a drain may evict only one.
func TestLeader_Adoption(t *testing.T) {
	s := newNodeFixture(t)
	shell := func(script string) {
		t.Helper()
		_, err := runAsAdmin(t.Context(), t.TempDir(), strings.ReplaceAll(script, "kubectl ", "kubectl -n "+s.ns+" "))
		fixture.Must(t, err)
	}
	manifest := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(s.readPage("services/leader-election.md"))[1]
	const command = "[kubectl-distlock, run, worker, --lease=15s, --, kubectl-distlock, test-agent, unused]" // wraps any program that keeps running
	manifest = strings.Replace(manifest, "example.com/worker:1", imageWork+"\n        command: "+command, 1)
	shell("kubectl create deployment worker --image=" + imageShop + " --dry-run=client -o yaml | kubectl apply -f -")
	fixture.AwaitAny(t, c, s.ns, "ready", isReady)

	shell(env.Commands(t, "docs/services/leader-election.md", "stop") + `test -z "$(kubectl get pods -o name)"`)
	shell("kubectl apply -f - <<'EOF'\n" + manifest + "EOF")
	s.untilWaiting("worker", 1)
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "worker"}}
	fixture.Await(t, c, budget, "allowing one eviction", func(b *policyv1.PodDisruptionBudget) bool {
		return b.Status.CurrentHealthy == 2 && b.Status.DisruptionsAllowed == 1
	})
}
