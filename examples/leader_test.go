package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// leaderBlock returns the first code block in a language from the page on leader election.
func leaderBlock(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/tasks/leader-election.md")
	fixture.Must(t, err)
	return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1]
}

func TestLeader_PageShowsProgram(t *testing.T) {
	program, err := os.ReadFile("leader/main.go")
	fixture.Must(t, err)
	if !strings.Contains(string(program), leaderBlock(t, "go")) {
		t.Error("the page's code is not part of the example")
	}
}

// With the page's permissions, the standby takes over from a revoked leader, which takes over again after SIGTERM. The
// test creates the Deployment's pods, because the control plane has no Deployment controller.
func TestLeader_DocumentedFailover(t *testing.T) {
	manifest := leaderBlock(t, "yaml")
	ns := testEnv.Namespace(t)
	testEnv.Shell(t, t.TempDir(), ns, "kubectl apply --warnings-as-errors -f - <<'EOF'\n"+manifest+"EOF")
	var deployment appsv1.Deployment
	fixture.Must(t, yaml.UnmarshalStrict([]byte(manifest[strings.LastIndex(manifest, "---"):]), &deployment))
	logs := t.TempDir()
	workspace := fixture.In(t, testEnv.Client(), ns)
	start := func(name string) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}, Spec: *deployment.Spec.Template.Spec.DeepCopy()}
		pod.Spec.Containers[0].Command = []string{"sh", "-c", `exec leader >"$0"`, filepath.Join(logs, name)}
		pod.Spec.Containers[0].Env = podVariables(t, ns, pod.Spec.ServiceAccountName)
		workspace.Create(pod)
	}
	awaitLog := func(name, pattern string) {
		fixture.Until(t, name+" logs "+pattern, func() bool {
			log, _ := os.ReadFile(filepath.Join(logs, name))
			return regexp.MustCompile(pattern).Match(log)
		})
	}
	plugin := func(arguments string) string { return testEnv.Shell(t, logs, ns, "kubectl distlock "+arguments) }

	start("worker-a")
	awaitLog("worker-a", "working")
	start("worker-b")
	workspace.AwaitLock("worker", "with a standby", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	plugin("revoke worker")
	awaitLog("worker-b", "working")
	if got := plugin("list worker"); !strings.Contains(got, " Pod/worker-b ") {
		t.Errorf("the plugin does not name the leader's pod:\n%s", got)
	}
	kubectlIn(t, ns, "delete", "pod", "worker-b")
	awaitLog("worker-b", "stepping down")
	awaitLog("worker-a", "stepping down.*\nworking")
	kubectlIn(t, ns, "delete", "pod", "worker-a")
}
