// Package cluster starts a Kubernetes control plane on loopback, for tests, for the demo
// and for `make up`. etcd, kube-apiserver and kube-controller-manager are child processes.
// Package podrunner does the work of a node.
//
// Tests that only need an API server use controller-runtime's envtest, with the same
// programs (env.MainOnAPIServer). The others can't use it. It starts no
// kube-controller-manager, so no Job gets a pod, and no object is garbage collected. And
// its parts can't be killed, paused or restarted one by one.
//
// The parts have the same identities as in a cluster made with kubeadm: the controllers
// have their own service accounts, and the pod runner is system:node and
// system:kube-scheduler. So RBAC and admission policies treat them as on a real cluster.
// Only the admission plugin ServiceAccount is off: pods need no service account, and get no
// token. With the option Scheduler, it is on, and real nodes may join (package node).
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

// Options are the options of Start. The zero value starts everything.
type Options struct {
	// Dir is the folder for data, keys, logs and kubeconfigs. It is created if there is
	// none. If an earlier cluster has left it, its data is used again. By default, it is a
	// temporary folder, which is removed by Stop or, if this process is killed, by the next
	// Start.
	Dir string
	// Assets is the folder with the programs; by default, what assets.Find returns.
	Assets string
	// Log receives one line for each step; with nil, there are none. The parts write their
	// own logs to Dir/logs.
	Log io.Writer

	// EtcdArgs, APIServerArgs and ControllerManagerArgs are added after the flags that are
	// set here, and so override them.
	EtcdArgs, APIServerArgs, ControllerManagerArgs []string

	// FirstRevision is a number above which the resourceVersions begin, such as
	// Nanoseconds; by default, they begin at 1. It needs the source tree.
	FirstRevision int64
	// PodSeed seeds the timing of the pod runner (see podrunner.Options.Seed).
	PodSeed uint64
	// Fsync makes etcd wait for the disk after each write, as on a real cluster.
	Fsync bool
	// Scheduler is the folder with a kube-scheduler (assets.EnsureNode). With it, real
	// nodes can join the control plane, which starts without a node.
	Scheduler string
	// NoControllerManager and NoPods leave out a part.
	NoControllerManager, NoPods bool
}

// Cluster is a running control plane. Its parts can be stopped, paused and started again.
// ControllerManager, Scheduler and Pods are nil if they were left out.
type Cluster struct {
	Etcd, APIServer, ControllerManager, Scheduler *Component
	Pods                                          *podrunner.Runner

	dir       string
	temporary *temporary.Folder // nil if the caller has chosen dir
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

// Start starts a control plane. It returns when the API server is ready, the controllers
// work and the node is there: after about six seconds. If it fails, it leaves nothing
// running. ctx is only for the start: the cluster runs until Stop, or until this process
// ends. On Linux, this is true even if the process is killed. On other systems, the cluster
// then goes on.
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

// prepare creates everything that the parts need before they start.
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
		if err := BeginAbove(ctx, filepath.Join(c.dir, "etcd"), o.FirstRevision); err != nil {
			return err
		}
	}
	ports, err := FreePorts(ctx, 3)
	if err != nil {
		return err
	}
	c.etcdPort, c.port, c.gatePort = ports[0], ports[1], ports[2]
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
	c.APIServer = c.apiServer("kube-apiserver", c.port, c.EtcdURL(), c.apiServerReady)
	if o.NoControllerManager {
		return nil
	}
	if c.ControllerManager, err = c.controllerManager(o); err != nil || o.Scheduler == "" {
		return err
	}
	c.Scheduler, err = c.scheduler(o)
	return err
}

// components returns the parts in the order in which they start.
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

// Stop stops everything, the API server before etcd. The processes of pods are killed, and
// their objects stay as they are in etcd. If the folder is temporary, there is nothing to
// keep: all parts are killed, because an API server with open watches takes long to end, and
// the folder is removed. A second call does nothing.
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

// Wait returns nil when ctx ends. If a part ends by itself, it returns an error that names
// the part.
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

// Dir returns the folder with data, keys, logs and kubeconfigs.
func (c *Cluster) Dir() string { return c.dir }

// server returns the address of the API server.
func (c *Cluster) server() string {
	return "https://" + net.JoinHostPort(loopback, strconv.Itoa(c.port))
}
