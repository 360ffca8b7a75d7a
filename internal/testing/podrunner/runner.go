// Package podrunner acts as a scheduler and a node where there is no container runtime. It binds pods to its own Node,
// runs their commands as local processes, and reports their status as a kubelet does.
//
// Like a kubelet, it runs each container's `command` and `args` with $(VAR) expanded, init containers first. It
// supports native sidecars, literal and downward API variables, restartPolicy with a one-second delay, and `kubectl
// logs` with -f and --tail. A deleted pod's main processes get SIGTERM, and all its processes get SIGKILL after the
// grace period. Its final phase is then written, and resent once if admission changes it. The object is removed up to
// 1.5 seconds later. A force-deleted pod is killed a second after the deletion is observed.
//
// Unlike a kubelet, it runs local programs as the current user, in a directory per pod, and ignores images, probes,
// volumes, hooks and resources. A main process is not PID 1, so an unhandled SIGTERM ends it. A container without a
// command is Running until a test writes a terminal phase. A variable from a Secret or ConfigMap fails the pod.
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

// Options configures Start.
type Options struct {
	// Kubelet has the node's credentials (user system:node:NAME, group system:nodes), and Scheduler those of
	// system:kube-scheduler.
	Kubelet, Scheduler *rest.Config
	NodeName           string
	// Dir receives a directory per pod, with a log file per container.
	Dir string
	// Log receives one line per error. It may be nil.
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

	cancel     context.CancelFunc
	goroutines sync.WaitGroup // all goroutines

	mu      sync.Mutex
	random  *rand.Rand
	workers map[types.UID]*worker
	binding map[types.UID]bool
}

// Start registers the node, and returns once it is watching pods. ctx applies only to startup.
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

// Stop kills all pod processes and waits for them. It writes no status, like a node that disappears.
func (r *Runner) Stop() {
	r.cancel()
	r.goroutines.Wait()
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
		AddFunc:    func(o any) { r.observe(running, o.(*corev1.Pod)) },
		UpdateFunc: func(_, o any) { r.observe(running, o.(*corev1.Pod)) },
		DeleteFunc: r.markDeleted,
	})
	if err != nil {
		return err
	}
	if !cache.WaitForCacheSync(ctx.Done(), unbound, bound) {
		return fmt.Errorf("watching pods: %w", context.Cause(ctx))
	}
	return nil
}

// informer watches the pods on a node, or the unscheduled pods for "".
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
	r.goroutines.Go(func() { informer.RunWithContext(running) })
	return registration.HasSynced, nil
}

// observe passes a pod on this node, or its newer version, to its worker.
func (r *Runner) observe(running context.Context, pod *corev1.Pod) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.workers[pod.UID]
	if w == nil {
		w = newWorker(r, pod)
		r.workers[pod.UID] = w
		r.goroutines.Go(func() { w.run(running) })
	}
	w.update(pod)
}

// markDeleted notifies a pod's worker that its object was deleted.
func (r *Runner) markDeleted(o any) {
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
