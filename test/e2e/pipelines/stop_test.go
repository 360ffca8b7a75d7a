package pipelines

// This file has what the tests of both systems need in order to end a job's hold, and to see what is stopped.

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// holdEnds has the commands that end a hold, by the reason that the job then prints.
var holdEnds = map[string]string{
	"was revoked": "kubectl distlock revoke staging",
	"was deleted": "kubectl delete lockclaims --all",
}

// isStopped says which processes of workers must end with the hold.
var isStopped = map[string]bool{
	"foreground": true, "orphan": true, "unmarked": true, "session": true,
	"daemon": false, "neighbor": false,
}

func needsProc(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has setsid and /proc")
	}
}

// workers returns a script that starts the processes of isStopped. otherJob has the variables of the neighbor.
func workers(otherJob string) string {
	return `work='echo $$ >"$0.pid"; exec sleep 600'
(sh -c "$work" orphan &)
env -i /bin/sh -c "$work" unmarked &
setsid sh -c "$work" session &
(setsid sh -c "$work" daemon &)
` + otherJob + ` sh -c "$work" neighbor &
sh -c "$work" foreground
true`
}

// nodePath returns the path of Node.js.
func nodePath(t *testing.T) string {
	t.Helper()
	node, err := exec.LookPath("node")
	if err != nil {
		suite.MissingTool(t, "node", "run `make test-tools`")
	}
	return node
}

// addTool provides testdata/tool.js as tool.js, and deploy.sh, which runs it and dies at SIGTERM.
func (r *runner) addTool(t *testing.T) {
	t.Helper()
	tool, err := os.ReadFile("testdata/tool.js")
	fixture.Must(t, err)
	fixture.Must(t, os.WriteFile(filepath.Join(r.dir, "tool.js"), tool, 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(r.dir, "deploy.sh"), []byte("'"+nodePath(t)+"' tool.js\ntrue\n"), 0o600))
}

func (r *runner) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(r.dir, name))
	return err == nil
}

func (r *runner) workerPID(name string) int {
	text, _ := os.ReadFile(filepath.Join(r.dir, name+".pid")) // it is missing until the worker has started
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}

func (r *runner) workerIsRunning(name string) bool {
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", r.workerPID(name))) // a zombie has none
	return strings.HasPrefix(string(command), "sleep")
}

func (r *runner) awaitWorkers(t *testing.T) {
	t.Helper()
	for name := range isStopped {
		r.awaitWorker(t, name)
	}
}

// awaitWorker waits until a worker is running, and kills it at the end of the test.
func (r *runner) awaitWorker(t *testing.T, name string) {
	t.Helper()
	fixture.Until(t, name+" is running", func() bool { return r.workerIsRunning(name) })
	t.Cleanup(func() {
		if r.workerIsRunning(name) {
			_ = syscall.Kill(r.workerPID(name), syscall.SIGKILL)
		}
	})
}

func (r *runner) expectWorkersStopped(t *testing.T) {
	t.Helper()
	for name, mustEnd := range isStopped {
		if mustEnd {
			fixture.Until(t, name+" has ended", func() bool { return !r.workerIsRunning(name) })
		}
	}
	for name, mustEnd := range isStopped {
		if !mustEnd && !r.workerIsRunning(name) {
			t.Errorf("the %s was stopped", name)
		}
	}
}

// expectLog waits until the output of any job has a text.
func (r *runner) expectLog(t *testing.T, text string) {
	t.Helper()
	fixture.Until(t, "a job has printed "+text, func() bool {
		logs, err := filepath.Glob(filepath.Join(r.dir, "log*"))
		fixture.Must(t, err)
		var output string
		for _, log := range logs {
			output += r.read(t, filepath.Base(log))
		}
		return strings.Contains(output, text)
	})
}

// link returns a connection to the API server that can fail, and the variable with which a job uses it.
func (r *runner) link(t *testing.T) (*faults.Link, string) {
	t.Helper()
	config, err := clientcmd.LoadFromFile(r.kubeconfig)
	fixture.Must(t, err)
	cluster := config.Clusters[config.Contexts[config.CurrentContext].Cluster]
	server, err := url.Parse(cluster.Server)
	fixture.Must(t, err)
	link, err := faults.NewLink(t.Context(), server.Host, nil)
	fixture.Must(t, err)
	t.Cleanup(link.Stop)
	cluster.Server = "https://" + link.Address()
	path := filepath.Join(r.dir, "linked-kubeconfig")
	fixture.Must(t, clientcmd.WriteToFile(*config, path))
	return link, "KUBECONFIG=" + path
}

// withoutExtender returns a PATH whose plugin lacks the flags for stopping a job.
func (r *runner) withoutExtender(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\ncase \"$*\" in *' --stop-'*) echo unknown flag >&2; exit 64; esac\nexec '" + env.BuildPlugin(t) + "' \"$@\"\n"
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "kubectl-distlock"), []byte(script), 0o700))
	return "PATH=" + dir + ":" + os.Getenv("PATH")
}
