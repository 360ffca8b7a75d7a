package recovery

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// newPlugin creates a lock and an account with one name, and returns a constructor for that account's commands.
func (w *workload) newPlugin(name string) func(ctx context.Context, args ...string) *exec.Cmd {
	w.in.CreateLock(name)
	w.plane.newAccount(w.t, w.namespace, name, "distlock-holder-role")
	kubeconfig := w.plane.kubeconfig(w.t, w.namespace, name, w.plane.urls[1])
	program := env.BuildPlugin(w.t)
	return func(ctx context.Context, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig, "DISTLOCK_AGENT_SECRET="+agentSecret)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = 5 * time.Second
		return cmd
	}
}

// progressWriter records each write as progress.
type progressWriter struct{ *activity }

// Write implements io.Writer.
func (p progressWriter) Write(text []byte) (int, error) {
	p.recordProgress()
	return len(text), nil
}

// holdWithPlugin keeps a lock with kubectl distlock run.
func (w *workload) holdWithPlugin() {
	a := w.add(&activity{name: "run", leased: true})
	plugin := w.newPlugin("run")
	w.repeat(func(ctx context.Context) {
		var messages strings.Builder
		cmd := plugin(ctx, "run", "run", "--wait=5m", "--lease=15s", "--", "sh", "-c", "while echo; do sleep 0.2; done")
		cmd.Stdout = progressWriter{a}
		cmd.Stderr = &messages
		err := cmd.Run()
		a.recordStop(fmt.Errorf("%s: %w", messages.String(), err))
	})
}

const agentSecret = "only-for-this-test-on-loopback"

// holdWithAgent keeps a lock through kubectl distlock agent.
func (w *workload) holdWithAgent() {
	a := w.add(&activity{name: "agent", leased: true})
	plugin := w.newPlugin("agent")
	ports, err := cluster.FreePorts(w.t.Context(), 1)
	fixture.Must(w.t, err)
	port := strconv.Itoa(ports[0])
	w.running.Go(func() { _ = plugin(w.t.Context(), "agent", "--port="+port).Run() })
	request, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, "http://"+net.JoinHostPort("127.0.0.1", port)+"/v1/locks/agent", http.NoBody)
	fixture.Must(w.t, err)
	request.Header.Set("Authorization", "Bearer "+agentSecret)
	w.repeat(func(ctx context.Context) {
		response, err := http.DefaultClient.Do(request)
		if err != nil { // the agent is starting
			return
		}
		defer func() { _ = response.Body.Close() }()
		if response.StatusCode != http.StatusOK {
			return
		}
		held, lose := context.WithCancelCause(ctx)
		go func() {
			lines := bufio.NewScanner(response.Body)
			for lost := false; !lost && lines.Scan(); {
				lost = strings.Contains(lines.Text(), `"lost"`)
			}
			lose(fmt.Errorf("the agent's last line was %q", lines.Text()))
		}()
		a.work(held)
	})
}
