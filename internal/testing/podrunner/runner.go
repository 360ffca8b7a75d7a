// Package podrunner does the work of a scheduler and of one node. It binds pods to a Node
// object of its own, runs their commands as local processes, and reports what a kubelet
// would report. It is for tests, and for the local control plane, where there is no
// container runtime.
//
// Some things are as with a kubelet. `command` and `args` of a container are run, with
// $(VAR) expanded: first the init containers, and then the others. Native sidecars run until
// all others have ended. Their environment has plain values, and values from the downward API
// (metadata and node fields). restartPolicy works, with a second between restarts. If a pod is
// deleted, it gets SIGTERM and, after its grace period, SIGKILL. Then it gets its last phase,
// and its object is removed up to 1.5 seconds later. If admission changes that phase, it is sent
// once more. SIGTERM goes to a container's main process, and SIGKILL
// to all of them. If a pod was deleted by force, it is killed a second after somebody has
// noticed. `kubectl logs` works, with -f and --tail.
//
// Other things are different. The process runs on this machine, as this user, with this
// machine's programs, in a folder of its own. The image is ignored. SIGTERM ends a main
// process that has no handler for it, because it is not the first process of its system. A
// container without a command is Running until somebody writes a last phase into the pod's
// status, as tests do. If a variable comes from a Secret or a ConfigMap, the pod fails.
// Probes, volumes, hooks and resources are ignored.
package podrunner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	corev1informers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

// Options are the options of Start.
type Options struct {
	// Kubelet has the access of the node (user system:node:NAME, group system:nodes).
	// Scheduler may bind pods (user system:kube-scheduler).
	Kubelet, Scheduler *rest.Config
	NodeName           string
	// Dir will have a folder for each pod, with a log file for each container.
	Dir string
	// Log receives errors, one in each line. With nil, they are ignored.
	Log io.Writer
	// Seed determines how long terminated pods stay visible, and when a status is sent again.
	Seed uint64
}

// Runner runs pods until it is stopped.
type Runner struct {
	node      string
	dir       string
	log       io.Writer
	kubelet   kubernetes.Interface
	scheduler kubernetes.Interface

	cancel context.CancelFunc
	all    sync.WaitGroup // all goroutines

	mu      sync.Mutex
	random  *rand.Rand
	workers map[types.UID]*worker
	binding map[types.UID]bool
}

// Start registers the node. It returns when it watches pods. ctx is only for the start.
func Start(ctx context.Context, o Options) (*Runner, error) {
	r := &Runner{
		node: o.NodeName, dir: o.Dir, log: o.Log, random: rand.New(rand.NewPCG(o.Seed, 0)),
		workers: map[types.UID]*worker{}, binding: map[types.UID]bool{},
	}
	if r.log == nil {
		r.log = io.Discard
	}
	var errs [3]error
	r.kubelet, errs[0] = newClient(o.Kubelet, "kubelet")
	r.scheduler, errs[1] = newClient(o.Scheduler, "kube-scheduler")
	errs[2] = os.MkdirAll(o.Dir, 0o700)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("pod runner: %w", err)
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r.cancel = cancel
	if err := r.start(ctx, running); err != nil {
		r.Stop()
		return nil, fmt.Errorf("pod runner: %w", err)
	}
	return r, nil
}

func (r *Runner) start(ctx, running context.Context) error {
	port, err := r.serveLogs(running)
	if err != nil {
		return err
	}
	if err := r.registerNode(ctx, port); err != nil {
		return err
	}
	return r.watch(ctx, running)
}

// Stop kills the pods' processes, and returns when all have ended. It writes nothing: in
// the API, the node is simply gone.
func (r *Runner) Stop() {
	r.cancel()
	r.all.Wait()
}

// LogFile returns the file with a container's output, from all its starts.
func (r *Runner) LogFile(pod *corev1.Pod, container string) string {
	return filepath.Join(r.podDir(pod), container+".log")
}

func (r *Runner) podDir(pod *corev1.Pod) string {
	return filepath.Join(r.dir, pod.Namespace+"_"+pod.Name+"_"+string(pod.UID))
}

// newClient returns a client with the name of the component. The API server records this
// name as the manager of the fields that it writes.
func newClient(config *rest.Config, userAgent string) (kubernetes.Interface, error) {
	config = rest.AddUserAgent(rest.CopyConfig(config), "")
	config.UserAgent = userAgent + "/podrunner"
	config.QPS = -1
	return kubernetes.NewForConfig(config)
}

// watch starts two informers: one for pods without a node, and one for those on this node.
// It waits for their first lists, until ctx ends.
func (r *Runner) watch(ctx, running context.Context) error {
	unbound, err := r.informer(running, r.scheduler, "", cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { r.schedule(running, o.(*corev1.Pod)) },
		UpdateFunc: func(_, o any) { r.schedule(running, o.(*corev1.Pod)) },
	})
	if err != nil {
		return err
	}
	bound, err := r.informer(running, r.kubelet, r.node, cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { r.see(running, o.(*corev1.Pod)) },
		UpdateFunc: func(_, o any) { r.see(running, o.(*corev1.Pod)) },
		DeleteFunc: r.miss,
	})
	if err != nil {
		return err
	}
	if !cache.WaitForCacheSync(ctx.Done(), unbound, bound) {
		return fmt.Errorf("watching pods: %w", context.Cause(ctx))
	}
	return nil
}

// informer watches the pods on a node; "" stands for those without one.
func (r *Runner) informer(
	running context.Context, client kubernetes.Interface, node string, handler cache.ResourceEventHandler,
) (cache.InformerSynced, error) {
	informer := corev1informers.NewFilteredPodInformer(client, metav1.NamespaceAll, 0, cache.Indexers{}, func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector("spec.nodeName", node).String()
	})
	registration, err := informer.AddEventHandler(handler)
	if err != nil {
		return nil, err
	}
	r.all.Go(func() { informer.RunWithContext(running) })
	return registration.HasSynced, nil
}

// see passes a pod on this node, or its newer version, to its worker.
func (r *Runner) see(running context.Context, pod *corev1.Pod) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.workers[pod.UID]
	if w == nil {
		w = newWorker(r, pod)
		r.workers[pod.UID] = w
		r.all.Go(func() { w.run(running) })
	}
	w.update(pod)
}

// miss tells the worker of a pod that its object is gone.
func (r *Runner) miss(o any) {
	if last, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = last.Obj
	}
	pod := o.(*corev1.Pod)
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[pod.UID]; w != nil {
		delete(r.workers, pod.UID)
		close(w.missing)
	}
}
