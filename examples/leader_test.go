package examples

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// firstBlock returns the first code block in a language from a task page. For an excerpt, it returns the whole file.
func firstBlock(t *testing.T, name, language string) string {
	t.Helper()
	page := env.ExpandedPage(t, "docs/services/"+name)
	return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)[1]
}

func TestLeader_PageShowsProgram(t *testing.T) {
	program, err := os.ReadFile("leader/main.go")
	fixture.Must(t, err)
	if !strings.Contains(string(program), firstBlock(t, "leader-election.md", "go")) {
		t.Error("the page's code is not part of the example")
	}
}

// With the page's permissions, the standby takes over from a revoked leader, which takes over again after SIGTERM. The
// test creates the Deployment's pods, because the control plane has no Deployment controller.
func TestLeader_DocumentedFailover(t *testing.T) {
	manifest := firstBlock(t, "leader-election.md", "yaml")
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

// A revoked leader whose work does not stop exits, instead of working alongside its successor. The work is blocked on
// a full pipe.
func TestLeader_ExitsIfWorkOutlastsHold(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	workspace := fixture.In(t, testEnv.Client(), ns)
	workspace.CreateLock("worker")
	unread, output, err := os.Pipe()
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, errors.Join(unread.Close(), output.Close())) })
	go func() { _, _ = output.Write(make([]byte, 4<<20)) }()
	leader := in(t, ns, "leader")
	leader.Stdout = output
	awaitLog := startLogged(t, leader)
	workspace.AwaitLock("worker", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })

	testEnv.Shell(t, t.TempDir(), ns, "kubectl distlock revoke worker")
	awaitLog("still working after losing the lock")
	expectFatalExit(t, leader)
}

// expectFatalExit waits until a process exits by itself, with the code of log.Fatal.
func expectFatalExit(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	kill := time.AfterFunc(fixture.Timeout, func() { _ = cmd.Process.Kill() })
	defer kill.Stop()
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("the process ended with %v, want exit code 1", err)
	}
}

// startLogged starts a process that ends with the test. The returned function waits until the process's standard error
// matches a pattern, and returns the submatches.
func startLogged(t *testing.T, cmd *exec.Cmd) func(pattern string) []string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	fixture.Must(t, err)
	cmd.Stderr = file
	fixture.Must(t, cmd.Start())
	fixture.Must(t, file.Close())
	t.Cleanup(func() { _ = cmd.Wait() })
	return func(pattern string) (found []string) {
		t.Helper()
		fixture.Until(t, "the process logs "+pattern, func() bool {
			log, _ := os.ReadFile(file.Name())
			found = regexp.MustCompile(pattern).FindStringSubmatch(string(log))
			return found != nil
		})
		return found
	}
}
