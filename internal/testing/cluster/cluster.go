// Package cluster starts a Kubernetes control plane on loopback, for tests, the demo and `make up`. etcd,
// kube-apiserver and kube-controller-manager run as child processes, and package podrunner acts as the node.
//
// Tests that need only an API server use envtest with the same programs (env.MainOnAPIServer). envtest has no
// kube-controller-manager, and so no pods or garbage collection, and its components can't be killed, paused or
// restarted individually.
//
// The components have the same identities as with kubeadm, so RBAC and admission policies treat them as on a real
// cluster. The pod runner is system:node and system:kube-scheduler. The ServiceAccount admission plugin is off, unless
// the option Scheduler lets real nodes join (package node).
package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/podrunner"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// NodeName is the name of the only node.
const NodeName = "local"

// Nanoseconds is a FirstRevision for a cluster whose resourceVersions are the time in
// nanoseconds.
const Nanoseconds = 1_766_000_000_000_000_000

// Options configures Start. The zero value starts every component.
type Options struct {
	// Dir is the directory for data, keys, logs and kubeconfigs. It is created if needed, and existing data is reused.
	// The default is a temporary directory, which Stop or, after a crash, the next Start removes.
	Dir string
	// Assets is the directory of the programs. The default comes from assets.Find.
	Assets string
	// Log receives one line per step, and may be nil. Components log to Dir/logs.
	Log io.Writer

	// EtcdArgs, APIServerArgs and ControllerManagerArgs are added after the flags that are
	// set here, and so override them.
	EtcdArgs, APIServerArgs, ControllerManagerArgs []string

	// FirstRevision is the number above which resourceVersions begin, such as Nanoseconds. By default they begin at 1.
	// Setting it requires the source tree.
	FirstRevision int64
	// PodSeed seeds the timing of the pod runner (see podrunner.Options.Seed).
	PodSeed uint64
	// Fsync makes etcd wait for the disk after each write, as on a real cluster.
	Fsync bool
	// EtcdProxy, unless it is nil, gets the URL of etcd and returns the one that the API server uses instead.
	EtcdProxy func(etcd string) string
	// Scheduler is the directory of a kube-scheduler (assets.EnsureNode). With it, the control plane starts without a
	// node, and real nodes can join.
	Scheduler string
	// TypeChecks makes kube-controller-manager type-check validating policies, which takes seconds of CPU time.
	TypeChecks bool
	// NoControllerManager and NoPods omit a component.
	NoControllerManager, NoPods bool
}

// Cluster is a running control plane, whose components can be stopped, paused and restarted. ControllerManager,
// Scheduler and Pods are nil if they were omitted.
type Cluster struct {
	Etcd, APIServer, ControllerManager, Scheduler *Component
	Pods                                          *podrunner.Runner

	dir       string
	temporary *temporary.Dir // nil if the caller has chosen dir
	assets    string
	log       io.Writer
	pki       *pki
	port      int // of the API server
	etcdPort  int
	gatePort  int // of the gate's webhook, where Kubernetes needs one
	config    *rest.Config
	options   Options
	client    kubernetes.Interface
}

// Start starts a control plane, and returns when its API server, controllers and node are ready. After an error,
// nothing is left running. ctx applies only to startup: the cluster runs until Stop or until this process exits. Only
// on Linux does it also end if the process is killed.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	c, err := prepare(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("starting a control plane: %w", err)
	}
	if err := c.start(ctx, o); err != nil {
		return nil, errors.Join(fmt.Errorf("starting a control plane: %w", err), c.Stop())
	}
	return c, nil
}

// prepare creates the files that the components need.
func prepare(ctx context.Context, o Options) (*Cluster, error) {
	c := &Cluster{dir: o.Dir, assets: o.Assets, log: o.Log, options: o}
	if c.log == nil {
		c.log = io.Discard
	}
	var err error
	if c.assets == "" {
		if c.assets, err = assets.Find(ctx); err != nil {
			return nil, err
		}
	}
	if missing := assets.Missing(c.assets); missing != nil {
		return nil, fmt.Errorf("%s has no %v", c.assets, missing)
	}
	if c.dir == "" {
		if c.temporary, err = temporary.New("distlock-cluster-"); err != nil {
			return nil, err
		}
		c.dir = c.temporary.Path
	}
	if c.dir, err = filepath.Abs(c.dir); err != nil {
		return nil, err
	}
	if err := c.prepareIn(ctx, o); err != nil {
		return nil, errors.Join(err, c.temporary.Remove())
	}
	return c, nil
}

func (c *Cluster) prepareIn(ctx context.Context, o Options) error {
	for _, sub := range []string{"logs", "pki", "kubeconfigs"} {
		if err := os.MkdirAll(filepath.Join(c.dir, sub), 0o700); err != nil {
			return err
		}
	}
	if o.FirstRevision > 0 {
		if err := InitEtcdAboveRevision(ctx, filepath.Join(c.dir, "etcd"), o.FirstRevision); err != nil {
			return err
		}
	}
	ports, err := FreePorts(ctx, 3)
	if err != nil {
		return err
	}
	c.etcdPort = ports[0]
	c.port = ports[1]
	c.gatePort = ports[2]
	if c.pki, err = newPKI(filepath.Join(c.dir, "pki")); err != nil {
		return err
	}
	if c.config, err = c.userConfig("admin", "system:masters"); err != nil {
		return err
	}
	if c.client, err = kubernetes.NewForConfig(c.config); err != nil {
		return err
	}
	if err := writeKubeconfig(c.Kubeconfig(), c.config, ""); err != nil {
		return err
	}
	c.Etcd = c.etcd("etcd", c.EtcdURL(), o.EtcdArgs...)
	etcd := c.EtcdURL()
	if o.EtcdProxy != nil {
		etcd = o.EtcdProxy(etcd)
	}
	c.APIServer = c.apiServer("kube-apiserver", c.port, etcd, c.apiServerReady)
	if o.NoControllerManager {
		return nil
	}
	if c.ControllerManager, err = c.controllerManager(o); err != nil || o.Scheduler == "" {
		return err
	}
	c.Scheduler, err = c.scheduler(o)
	return err
}

// components returns the components in startup order.
func (c *Cluster) components() []*Component {
	return slices.DeleteFunc([]*Component{c.Etcd, c.APIServer, c.ControllerManager, c.Scheduler},
		func(part *Component) bool { return part == nil })
}

func (c *Cluster) start(ctx context.Context, o Options) error {
	for _, component := range c.components() {
		_, _ = fmt.Fprintf(c.log, "starting %s\n", component.Name)
		if err := component.Start(ctx); err != nil {
			return err
		}
	}
	if !o.NoPods && o.Scheduler == "" {
		_, _ = fmt.Fprintf(c.log, "starting the pod runner\n")
		if err := c.startPods(ctx, o.PodSeed); err != nil {
			return err
		}
	}
	_, _ = fmt.Fprintf(c.log, "ready: %s\n", c.config.Host)
	return nil
}

func (c *Cluster) startPods(ctx context.Context, seed uint64) error {
	kubelet, err := c.userConfig("system:node:"+NodeName, "system:nodes")
	if err != nil {
		return err
	}
	scheduler, err := c.userConfig("system:kube-scheduler")
	if err != nil {
		return err
	}
	c.Pods, err = podrunner.Start(ctx, podrunner.Options{
		Kubelet: kubelet, Scheduler: scheduler, NodeName: NodeName, Dir: filepath.Join(c.dir, "pods"), Seed: seed,
	})
	return err
}

// Stop stops all components, the API server before etcd. Pod processes are killed, and their objects are kept. With a
// temporary directory, it kills the components instead of waiting for open watches, and removes the directory. It is
// idempotent.
func (c *Cluster) Stop() error {
	if c.Pods != nil {
		c.Pods.Stop()
	}
	for _, component := range slices.Backward(c.components()) {
		if c.temporary != nil {
			component.Kill()
		} else {
			component.Stop()
		}
	}
	return c.temporary.Remove()
}

// Wait returns nil when ctx ends, or an error if a component exits.
func (c *Cluster) Wait(ctx context.Context) error {
	components := c.components()
	ended := make(chan string, len(components))
	for _, component := range components {
		go func() {
			<-component.child.Done()
			ended <- component.Name
		}()
	}
	select {
	case <-ctx.Done():
		return nil
	case name := <-ended:
		return fmt.Errorf("%s has ended by itself; its log is in %s", name, filepath.Join(c.dir, "logs"))
	}
}

// Dir returns the directory with data, keys, logs and kubeconfigs.
func (c *Cluster) Dir() string { return c.dir }

// server returns the address of the API server.
func (c *Cluster) server() string {
	return "https://" + net.JoinHostPort(loopback, strconv.Itoa(c.port))
}
