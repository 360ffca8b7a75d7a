package examples

import (
	"bufio"
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const agentSecret = "DISTLOCK_AGENT_SECRET=a secret of the tests"

// inEachLanguage runs a test with the example in each language that this machine has.
func inEachLanguage(t *testing.T, test func(t *testing.T, program []string)) {
	t.Helper()
	for _, program := range [][]string{{"python3", "python/ledger.py"}, {"node", "node/ledger.mjs"}, {"java", "java/Ledger.java"}} {
		t.Run(program[0], func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program[0]); err != nil {
				suite.MissingTool(t, program[0], "add it to PATH")
			}
			if program[0] == "java" {
				program = []string{"java", "-XX:-UsePerfData", "-cp", compileJavaClient(t), program[1]}
			}
			test(t, program)
		})
	}
}

// compileJavaClient returns the class path that the Java example needs.
func compileJavaClient(t *testing.T) string {
	t.Helper()
	classes := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "javac", "-d", classes, "../clients/java/DistLock.java").CombinedOutput()
	if err != nil {
		t.Fatal(err, string(out))
	}
	return classes
}

// store is the resource that the examples write to. It rejects a token below the highest one that it has seen.
type store struct {
	url    string
	writes chan *write

	mu   sync.Mutex
	mark int64
}

// write is a stored write. The program waits until the test responds.
type write struct {
	entry  string
	token  int64
	answer chan struct{}
}

func newStore(t *testing.T) *store {
	t.Helper()
	s := &store{writes: make(chan *write, 10)}
	server := httptest.NewServer(s)
	s.url = server.URL
	t.Cleanup(server.CloseClientConnections)
	return s
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, err := strconv.ParseInt(r.Header.Get("Fencing-Token"), 10, 64)
	var entry bytes.Buffer
	_, _ = entry.ReadFrom(r.Body)
	s.mu.Lock()
	stale := err != nil || token < s.mark
	s.mark = max(s.mark, token)
	s.mu.Unlock()
	if stale {
		http.Error(w, "a later holder has written", http.StatusPreconditionFailed)
		return
	}
	stored := &write{entry.String(), token, make(chan struct{})}
	s.writes <- stored
	select {
	case <-stored.answer:
	case <-r.Context().Done():
	}
}

// next returns the next write, which must be of an entry.
func (s *store) next(t *testing.T, entry string) *write {
	t.Helper()
	select {
	case w := <-s.writes:
		if w.entry != entry {
			t.Fatalf("%q is written, and not %q", w.entry, entry)
		}
		return w
	case <-time.After(fixture.Timeout):
		t.Fatalf("%q is never written", entry)
	}
	return nil
}

// ledgerIn creates the lock that the examples use.
func ledgerIn(t *testing.T, ns string, leaseSeconds int32) {
	t.Helper()
	fixture.Must(t, testEnv.Client().Create(t.Context(), &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{LeaseDurationSeconds: leaseSeconds},
	}))
}

// startAgent starts an agent, and returns where it listens.
func startAgent(t *testing.T, ns string) (cmd *exec.Cmd, address string) {
	t.Helper()
	cmd = in(t, ns, "kubectl-distlock", "agent", "--port", "0")
	cmd.Env = append(cmd.Env, agentSecret)
	out, err := cmd.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	line, err := bufio.NewReader(out).ReadString('\n')
	fixture.Must(t, err)
	words := strings.Fields(line)
	return cmd, words[len(words)-1]
}

// example is a running program.
type example struct {
	*exec.Cmd
	said bytes.Buffer
}

func startExample(t *testing.T, program []string, agent string, s *store, entries ...string) *example {
	t.Helper()
	e := &example{Cmd: exec.CommandContext(t.Context(), program[0], append(program[1:len(program):len(program)], entries...)...)}
	e.Env = append(os.Environ(), agentSecret, "DISTLOCK_AGENT="+agent, "STORE="+s.url)
	e.Stdout, e.Stderr = &e.said, &e.said
	fixture.Must(t, e.Start())
	t.Cleanup(func() {
		_ = e.Process.Kill()
		_ = e.Wait()
		if t.Failed() {
			t.Logf("%s %q said: %s", program[0], entries, &e.said)
		}
	})
	return e
}

// The lease is an hour, so an expiry can't be what frees the lock.
func TestAgentExamples_ClientKilled(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, program []string) {
		ns, s := testEnv.Namespace(t), newStore(t)
		ledgerIn(t, ns, 3600)
		running, agent := startAgent(t, ns)
		killed := startExample(t, program, agent, s, "one")
		one := s.next(t, "one")
		next := startExample(t, program, agent, s, "two", "three")
		kubectlIn(t, ns, "wait", "--for=jsonpath={.status.queue}", "--timeout=2m", "distlock/ledger")
		fixture.Must(t, killed.Process.Kill())
		two := s.next(t, "two")
		close(two.answer)
		three := s.next(t, "three")
		close(three.answer)
		if two.token <= one.token || three.token != two.token {
			t.Errorf("tokens %d, %d and %d", one.token, two.token, three.token)
		}
		if err := next.Wait(); err != nil {
			t.Errorf("%v: %s", err, &next.said)
		}
		fixture.Must(t, running.Process.Signal(syscall.SIGTERM))
		fixture.Must(t, running.Wait())
		if holders := kubectlIn(t, ns, "get", "distlock", "ledger", "-o", "jsonpath={.status.holders}"); holders != "" {
			t.Errorf("still held: %s", holders)
		}
	})
}

// The agent is frozen, so it can't report the end of the lease. The next program waits longer than Node's default
// timeout.
func TestAgentExamples_LeaseExpires(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, program []string) {
		ns, s := testEnv.Namespace(t), newStore(t)
		ledgerIn(t, ns, 10)
		frozen, agent := startAgent(t, ns)
		loses := startExample(t, program, agent, s, "one", "never")
		one := s.next(t, "one")
		fixture.Must(t, frozen.Process.Signal(syscall.SIGSTOP))
		_, another := startAgent(t, ns)
		next := startExample(t, program, another, s, "two")
		two := s.next(t, "two")
		close(one.answer)
		if err := loses.Wait(); err == nil || !strings.Contains(loses.said.String(), "the lock was lost") {
			t.Errorf("%v: %s", err, &loses.said)
		}
		close(two.answer)
		if err := next.Wait(); err != nil {
			t.Errorf("%v: %s", err, &next.said)
		}
		if two.token <= one.token || len(s.writes) != 0 {
			t.Errorf("tokens %d and %d, and %d more writes", one.token, two.token, len(s.writes))
		}
	})
}

// The containers run as processes, so the test supplies what the kubelet and the image would.
func TestAgentExamples_SidecarJobCompletes(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		suite.MissingTool(t, "python3", "add it to PATH")
	}
	manifest, err := os.ReadFile("sidecar/job.yaml")
	fixture.Must(t, err)
	jobManifest, account, _ := bytes.Cut(manifest, []byte("---\n"))
	job := &batchv1.Job{}
	fixture.Must(t, yaml.UnmarshalStrict(jobManifest, job))
	ns, s := testEnv.Namespace(t), newStore(t)
	ledgerIn(t, ns, 3600)
	file := filepath.Join(t.TempDir(), "account.yaml")
	fixture.Must(t, os.WriteFile(file, account, 0o600))
	kubectlIn(t, ns, "apply", "-f", file)
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), ns, job.Spec.Template.Spec.ServiceAccountName)
	fixture.Must(t, err)

	ports, err := cluster.FreePorts(t.Context(), 1)
	fixture.Must(t, err)
	port := strconv.Itoa(ports[0])
	sidecar, main := &job.Spec.Template.Spec.InitContainers[0], &job.Spec.Template.Spec.Containers[0]
	sidecar.Command = append(sidecar.Command, "--port", port)
	sidecar.Env = []corev1.EnvVar{{Name: "KUBECONFIG", Value: kubeconfig}, {Name: "KUBERNETES_SERVICE_HOST", Value: "127.0.0.1"}}
	probe := strings.Join(append(sidecar.StartupProbe.Exec.Command, "--port", port), " ")
	example, err := filepath.Abs("python/ledger.py")
	fixture.Must(t, err)
	main.Command = []string{"python3", example, "invoice-4711"}
	main.Command = append([]string{"sh", "-c", "until " + probe + "; do sleep 0.1; done; exec \"$@\"", "sh"}, main.Command...)
	main.Env = []corev1.EnvVar{{Name: "KUBECONFIG", Value: kubeconfig}, {Name: "DISTLOCK_AGENT", Value: "127.0.0.1:" + port}, {Name: "STORE", Value: s.url}}
	apply(t, ns, job)

	close(s.next(t, "invoice-4711").answer)
	kubectlIn(t, ns, "wait", "--for=condition=Complete", "--timeout=3m", "job/"+job.Name)
	if holders := kubectlIn(t, ns, "get", "distlock", "ledger", "-o", "jsonpath={.status.holders}"); holders != "" {
		t.Errorf("still held: %s", holders)
	}
}
