package quorum_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The plugin runs a command under a quorum lock.
func TestQuorum_PluginRun(t *testing.T) {
	t.Parallel()
	name, s, dir := newLock(t), newSite(t), t.TempDir()
	all := clientcmdapi.NewConfig()
	for i, cluster := range []string{"east", "west", "north"} {
		config, err := clientcmd.LoadFromFile(s.kubeconfigs[i])
		fixture.Must(t, err)
		in := config.Contexts[config.CurrentContext]
		all.Clusters[cluster], all.AuthInfos[cluster] = config.Clusters[in.Cluster], config.AuthInfos[in.AuthInfo]
		all.Contexts[cluster] = &clientcmdapi.Context{Cluster: cluster, AuthInfo: cluster}
	}
	kubeconfig, plugin := filepath.Join(dir, "kubeconfig"), env.BuildPlugin(t)
	fixture.Must(t, clientcmd.WriteToFile(*all, kubeconfig))
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), plugin, append([]string{"run", name}, args...)...)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
		return cmd
	}
	run := func(args ...string) (string, int) {
		cmd := command(args...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	s.links[0].Cut(true) // it has no current context, and the first cluster is unavailable
	if out, code := run("--contexts", "east,west,north", "--", "sh", "-c", "echo $DISTLOCK_NAME $DISTLOCK_FENCING_TOKEN; exit 3"); code != 3 || !strings.HasPrefix(out, name+" ") {
		t.Errorf("ends with %d: %s", code, out)
	}
	fixture.Until(t, "free everywhere", func() bool { return holders(t, name) == 0 })
	s.links[0].Cut(false)
	t.Run("exits promptly, and reports where the lock may still be held", func(t *testing.T) {
		cmd, says := command("--contexts", "east,west,north", "--", "sh", "-c", "echo runs; read end"), &strings.Builder{}
		cmd.Stderr = says
		in, err := cmd.StdinPipe()
		fixture.Must(t, err)
		out, err := cmd.StdoutPipe()
		fixture.Must(t, err)
		fixture.Must(t, cmd.Start())
		_, err = out.Read(make([]byte, len("runs")))
		fixture.Must(t, err)
		s.links[0].SetLatency(time.Hour) // the cluster stops responding
		defer s.links[0].SetLatency(0)
		ends := time.Now()
		_, err = in.Write([]byte("\n"))
		fixture.Must(t, err)
		fixture.Must(t, cmd.Wait())
		if late := time.Since(ends); late > 5*time.Second || !strings.Contains(says.String(), "in east, ") || strings.Contains(says.String(), "in west, ") || strings.Contains(says.String(), "in north, ") {
			t.Errorf("exited %v late, and printed %s", late, says)
		}
	})
	h := acquire(t, s.quorum(t), name)
	for says, args := range map[string][]string{
		"was not granted within 1s":                    {"--contexts", "east,west,north", "--wait", "1s"},
		`--contexts: "east,west": must name 3, 5 or 7`: {"--contexts", "east,west"},
		`--contexts: "": must name 3, 5 or 7`:          {"--contexts", ""}, // it must not acquire the lock in only one cluster
		"--contexts: south:":                           {"--contexts", "east,west,south"},
		"--context: cannot be combined":                {"--contexts", "east,west,north", "--context", "east"},
		"--contexts and --no-wait: mutually exclusive": {"--contexts", "east,west,north", "--no-wait"},
	} {
		if out, code := run(append(args, "--", "true")...); code != 64 && code != 124 || !strings.Contains(out, says) || strings.Contains(out, "may be held") {
			t.Errorf("%v ends with %d: %s", args, code, out)
		}
	}
	fixture.Must(t, h.Release(t.Context()))
}
