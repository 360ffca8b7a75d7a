package reconciler

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	toolscache "k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// HolderPodWatcher watches single pods: those of startup claims, and those of leased holds while the lock has waiters,
// so that a hold ends with its pod instead of its lease (rule: no orphans). It is safe for concurrent use for different
// locks.
type HolderPodWatcher struct {
	ctx    context.Context //nolint:containedctx // of the watches, which outlive the reconcile that starts them
	client kubernetes.Interface
	clock  clock.PassiveClock
	// Events receives the lock for which a pod has changed.
	Events chan event.GenericEvent
	// Start starts a watch that lasts until ctx ends. The watch passes each version of the pod to observe, and nil if
	// the pod does not exist. It enqueues the lock if observe returns true. The simulator replaces it.
	Start func(ctx context.Context, lock, pod types.NamespacedName, observe func(*corev1.Pod) bool)

	mu      sync.Mutex
	watches map[types.NamespacedName]map[holdKey]*podWatch
}

type watchedPod struct {
	key types.NamespacedName
	uid types.UID
	run string // of a startup claim
}

type podWatch struct {
	watchedPod
	podState
	stop context.CancelFunc
}

// podState is what a watch has shown of a pod.
type podState struct {
	protocol.StartupPod
	readyAtOnce bool
	goneSince   time.Time
	ended       bool // by kubeletEnded. A pod that was only deleted from the API may still run.
}

// holdKey identifies a hold, or a startup claim. An owner can hold a lock more than once, so the key includes the token.
type holdKey struct {
	owner   string
	token   int64
	startup string // see startupKey
}

func keyOf(h v1alpha1.Hold) holdKey { return holdKey{owner: h.Owner, token: h.FencingToken} }

// NewHolderPodWatcher returns a HolderPodWatcher. Its watches end with ctx.
func NewHolderPodWatcher(ctx context.Context, c kubernetes.Interface, clk clock.PassiveClock) *HolderPodWatcher {
	p := &HolderPodWatcher{
		ctx: ctx, client: c, clock: clk, Events: make(chan event.GenericEvent),
		watches: map[types.NamespacedName]map[holdKey]*podWatch{},
	}
	p.Start = func(ctx context.Context, lock, pod types.NamespacedName, observe func(*corev1.Pod) bool) {
		go p.watch(ctx, lock, pod, observe)
	}
	return p
}

// Follow watches the pods of the given holds, and stops the lock's other watches. A nil pod means unknown, and keeps
// any existing watch.
func (p *HolderPodWatcher) Follow(lock types.NamespacedName, holds map[holdKey]*watchedPod) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for hold, w := range p.watches[lock] {
		if _, wanted := holds[hold]; !wanted {
			w.stop()
			delete(p.watches[lock], hold)
		}
	}
	for _, hold := range slices.SortedFunc(maps.Keys(holds), compareOwners) { // the simulator needs a fixed order
		pod := holds[hold]
		if pod == nil || p.watches[lock][hold] != nil {
			continue
		}
		if p.watches[lock] == nil {
			p.watches[lock] = map[holdKey]*podWatch{}
		}
		ctx, stop := context.WithCancel(p.ctx)
		w := &podWatch{watchedPod: *pod, stop: stop}
		p.watches[lock][hold] = w
		p.Start(ctx, lock, pod.key, func(version *corev1.Pod) bool { return p.observe(w, version) })
	}
	if len(p.watches[lock]) == 0 {
		delete(p.watches, lock)
	}
}

func compareOwners(a, b holdKey) int { return strings.Compare(a.owner, b.owner) }

// watch implements Start.
func (p *HolderPodWatcher) watch(ctx context.Context, lock, key types.NamespacedName, observe func(*corev1.Pod) bool) {
	pods := toolscache.NewFilteredListWatchFromClient(p.client.CoreV1().RESTClient(), "pods", key.Namespace, func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, key.Name).String()
		if o.ResourceVersion == "0" { // only a live read proves that the pod is gone
			o.ResourceVersion = ""
		}
	})
	report := func(pod *corev1.Pod) {
		if !observe(pod) {
			return
		}
		select {
		case p.Events <- event.GenericEvent{Object: &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: lock.Namespace, Name: lock.Name}}}:
		case <-ctx.Done():
		}
	}
	reportIfMissing := func(listed toolscache.Store) (bool, error) {
		if len(listed.ListKeys()) == 0 {
			report(nil)
		}
		return false, nil
	}
	_, _ = watchtools.UntilWithSync(ctx, pods, &corev1.Pod{}, reportIfMissing, func(e watch.Event) (bool, error) { // it ends with ctx
		if pod, ok := e.Object.(*corev1.Pod); ok {
			report(pod)
		}
		if e.Type == watch.Deleted {
			report(nil)
		}
		return false, nil
	})
}

// observe records a version of a pod, and reports whether the state has changed.
func (p *HolderPodWatcher) observe(w *podWatch, pod *corev1.Pod) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := w.podState
	switch {
	case pod != nil && pod.UID == w.uid:
		w.podState = podState{StartupPod: objects.StartupPodOf(pod, w.run), readyAtOnce: objects.IsReadyAtOnce(pod), ended: kubeletEnded(pod)}
		w.Ready = w.Ready || before.Ready
	case !w.Gone:
		w.Deleted = true
		w.Gone = true
		w.goneSince = p.clock.Now()
	}
	return w.podState != before
}

// state returns what is known of a pod, which is the zero value if it is not watched.
func (p *HolderPodWatcher) state(lock types.NamespacedName, hold holdKey) (s podState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watches[lock][hold]; w != nil {
		s = w.podState
	}
	if s.Gone {
		s.GoneFor = p.clock.Since(s.goneSince)
	}
	return s
}

// kubeletEnded reports whether the kubelet has reported all of a pod's containers as stopped. The phase is not enough,
// because pod garbage collection sets it without contacting the node.
func kubeletEnded(pod *corev1.Pod) bool {
	if !objects.IsTerminal(pod) || len(pod.Status.ContainerStatuses) < len(pod.Spec.Containers) {
		return false
	}
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.ContainerStatuses, pod.Status.EphemeralContainerStatuses} {
		for _, s := range statuses {
			if s.State.Terminated == nil {
				return false
			}
		}
	}
	for _, s := range pod.Status.InitContainerStatuses {
		if s.State.Running != nil {
			return false
		}
	}
	return true
}

// podOfHold returns the pod that a leased hold refers to, that owns its claim, or that owns its session. It returns
// nil if there is none.
func podOfHold(s *snapshot, h v1alpha1.Hold) *v1alpha1.ObjectRef {
	if h.Ref == nil {
		return nil
	}
	if h.Ref.Kind == "Pod" && h.Ref.APIVersion == "v1" {
		return h.Ref
	}
	if claim := s.Claims[h.Ref.UID]; claim != nil {
		return objects.PodOfClaim(claim)
	}
	return s.sessionPods[h.Ref.UID]
}

// podsToWatch returns the startupPods, and the pod of each leased hold if the lock has waiters.
func (d *decision) podsToWatch() map[holdKey]*watchedPod {
	holds := d.startupPods()
	for _, h := range d.Stored.Status.Holders {
		if h.LeaseDurationSeconds == nil || len(d.Effects.Waiting) == 0 {
			continue
		}
		holds[keyOf(h)] = nil
		if pod := podOfHold(&d.snapshot, h); pod != nil {
			holds[keyOf(h)] = &watchedPod{key: types.NamespacedName{Namespace: d.Key.Namespace, Name: pod.Name}, uid: pod.UID}
		}
	}
	return holds
}
