package examples

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// TestShell_MutualExclusion has several append to a file, which would
// mix if two did it at a time. Each releases the lock, although its kuberc file makes deletions interactive.
func TestShell_MutualExclusion(t *testing.T) {
	ns := namespace(t, "nightly/lock.yaml")
	file := filepath.Join(t.TempDir(), "file")
	var all sync.WaitGroup
	for range 5 {
		cmd := in(t, ns, "shell/with-lock.sh", "nightly", "sh", "-c",
			`echo "begin $DISTLOCK_FENCING_TOKEN" >> "$0"; sleep 0.3; echo "end $DISTLOCK_FENCING_TOKEN" >> "$0"`, file)
		cmd.Env = append(cmd.Env, env.SuggestedKuberc(t), "DISTLOCK_WAIT=1m")
		all.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	all.Wait()
	text, err := os.ReadFile(file)
	fixture.Must(t, err)
	tokens := turns(t, string(text))
	if len(tokens) != 5 || !slices.IsSorted(tokens) {
		t.Errorf("tokens %v", tokens)
	}
	if claims := kubectlIn(t, ns, "get", "lockclaims", "-o", "name"); claims != "" {
		t.Errorf("left behind: %s", claims)
	}
}

// The script passes on its command's exit code only if the lock was held throughout.
func TestShell_ExitCode(t *testing.T) {
	const revoke = `kubectl patch distlock nightly --subresource=status --type=json \
		-p '[{"op": "add", "path": "/status/holders/0/revokeTime", "value": "2030-01-01T00:00:00.000000Z"}]' &&
		kubectl wait lockclaims --all --for=condition=Granted=False --timeout=1m`
	for name, c := range map[string]struct {
		command string
		want    int
	}{
		"failure": {command: "exit 3", want: 3},
		"lost":    {command: "kubectl delete lockclaims --all", want: 79},
		"revoked": {command: revoke, want: 79},
	} {
		t.Run(name, func(t *testing.T) {
			ns := namespace(t, "nightly/lock.yaml")
			cmd := in(t, ns, "shell/with-lock.sh", "nightly", "sh", "-c", c.command)
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != c.want {
				t.Errorf("exit code %d, want %d: %s", code, c.want, out)
			}
			if claims := kubectlIn(t, ns, "get", "lockclaims", "-o", "name"); claims != "" {
				t.Errorf("left behind: %s", claims)
			}
		})
	}
}

// turns returns the tokens in a file that has one begin and one end per holder.
func turns(t *testing.T, text string) (tokens []int) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i := 0; i+1 < len(lines); i += 2 {
		begun, ended := strings.TrimPrefix(lines[i], "begin "), strings.TrimPrefix(lines[i+1], "end ")
		token, err := strconv.Atoi(begun)
		if begun != ended || err != nil {
			t.Fatalf("two at a time: %q", lines)
		}
		tokens = append(tokens, token)
	}
	return tokens
}

func kubectlIn(t *testing.T, ns string, args ...string) string {
	t.Helper()
	out, err := testEnv.Kubectl(t.Context(), append([]string{"-n", ns}, args...)...)
	if err != nil {
		t.Fatal(err, string(out))
	}
	return strings.TrimSpace(string(out))
}

// A container runtime signals only the script. A waiting script leaves the queue without waiting for its turn.
func TestShell_SignalToWaitingScript(t *testing.T) {
	ns := testEnv.Namespace(t)
	waiter := in(t, ns, "shell/with-lock.sh", "missing", "true")
	fixture.Must(t, waiter.Start())
	reasons := func() string {
		return kubectlIn(t, ns, "get", "lockclaims", "-o", "jsonpath={.items[*].status.conditions[0].reason}")
	}
	fixture.Until(t, "the script is waiting", func() bool { return reasons() != "" })
	fixture.Must(t, waiter.Process.Signal(syscall.SIGTERM))
	fixture.Until(t, "the claim is deleted", func() bool { return reasons() == "" })
	_ = waiter.Wait()
}
