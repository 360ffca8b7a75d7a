package fleet_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

// shared creates a namespace in each cluster, with the hub lock ledger. It returns the namespace's name.
func shared(t *testing.T, atHub, here v1alpha1.DistLockSpec) string {
	t.Helper()
	ns := namespaceOf(t)
	atHub.AllowedNamespaces = []string{east.Name, west.Name}
	here.Hub = &v1alpha1.Hub{Name: fleet.HubName}
	for c, spec := range map[*fleet.Cluster]v1alpha1.DistLockSpec{all.Hub: atHub, east: here, west: here} {
		fixture.Must(t, c.Client.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}))
		fixture.Must(t, c.Client.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: spec}))
	}
	return ns
}

// namespaceOf returns the name of a test's namespace.
func namespaceOf(t *testing.T) string {
	return strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name()))
}

// work returns a command that fails if it overlaps another in the same directory. It ends when a file with its name
// exists.
func work(dir, name string) []string {
	return []string{"sh", "-c", fmt.Sprintf("cd %s && mkdir busy && until [ -e %s ]; do sleep .05; done; rmdir busy", dir, name)}
}

func finish(t *testing.T, dir, name string) {
	t.Helper()
	fixture.Must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
}

func jobIn(t *testing.T, c *fleet.Cluster, ns, name string, command []string, annotations ...string) *batchv1.Job {
	t.Helper()
	j := newJob(ns, name, command)
	for i := 0; i < len(annotations); i += 2 {
		j.Annotations[annotations[i]] = annotations[i+1]
	}
	fixture.Must(t, c.Client.Create(t.Context(), j))
	return j
}

// requeues is the spec of a lock that restarts a revoked Job, although newJob allows no retry.
var requeues = v1alpha1.DistLockSpec{MaxHoldPolicy: v1alpha1.MaxHoldRequeue}

func newJob(ns, name string, command []string) *batchv1.Job {
	j := fixture.WithGrace(1, fixture.Job(ns, name, "ledger", command...))
	j.Spec.BackoffLimit = new(int32(0))
	return j
}

// shell runs commands with a kubeconfig that has a context for each cluster: main is the hub. It returns their output.
func shell(t *testing.T, script string) string {
	t.Helper()
	config := clientcmdapi.NewConfig()
	for name, c := range map[string]*fleet.Cluster{fleet.HubName: all.Hub, east.Name: east, west.Name: west} {
		one, err := clientcmd.LoadFromFile(c.Kubeconfig())
		fixture.Must(t, err)
		in := one.Contexts[one.CurrentContext]
		config.Clusters[name], config.AuthInfos[name] = one.Clusters[in.Cluster], one.AuthInfos[in.AuthInfo]
		config.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name}
	}
	kubeconfig := filepath.Join(t.TempDir(), "config")
	fixture.Must(t, clientcmd.WriteToFile(*config, kubeconfig))
	programs, err := assets.Find(t.Context())
	fixture.Must(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-euc", script)
	cmd.Env = append(os.Environ(), "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"), "KUBECONFIG="+kubeconfig)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return string(out)
}

// awaitCleanup waits until no cluster has a hold of the lock or a claim for it.
func awaitCleanup(t *testing.T, ns string) {
	t.Helper()
	for _, c := range []*fleet.Cluster{east, west, all.Hub} {
		fixture.AwaitAny(t, c.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders)+len(l.Status.Queue) == 0 })
	}
}

func runs(j *batchv1.Job) bool { return !ptr.Deref(j.Spec.Suspend, false) && j.Status.Active == 1 }

// awaitWaitingEvent waits for a Job's waiting event, which may report a slow hub instead.
func awaitWaitingEvent(t *testing.T, c *fleet.Cluster, ns, text string) {
	t.Helper()
	fixture.AwaitAny(t, c.Client, ns, "as expected", func(e *eventsv1.Event) bool {
		return strings.Contains(e.Note, text) || strings.Contains(e.Note, "hub main is unreachable")
	})
}

func untilJob(t *testing.T, c *fleet.Cluster, ns, name string, wanted func(*batchv1.Job) bool) *batchv1.Job {
	t.Helper()
	return fixture.In(t, c.Client, ns).AwaitJob(name, "as expected in "+c.Name, wanted)
}
