package reconciler

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	toolscache "k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// HolderPodWatcher watches the pods of leased holds while the lock has waiters, so that a hold ends with its pod
// instead of its lease (rule: no orphans). It is safe for concurrent use for different locks.
type HolderPodWatcher struct {
	ctx    context.Context //nolint:containedctx // of the watches, which outlive the reconcile that starts them
	client kubernetes.Interface
	// Events receives the lock whose holder's pod has ended.
	Events chan event.GenericEvent

	mu      sync.Mutex
	watches map[types.NamespacedName]map[holdKey]*podWatch
}

type podWatch struct {
	pod   *v1alpha1.ObjectRef
	stop  context.CancelFunc
	ended bool
}

// holdKey identifies a hold. An owner can hold a lock more than once, so the key includes the token.
type holdKey struct {
	owner string
	token int64
}

func keyOf(h v1alpha1.Hold) holdKey { return holdKey{h.Owner, h.FencingToken} }

// NewHolderPodWatcher returns a HolderPodWatcher. Its watches end with ctx.
func NewHolderPodWatcher(ctx context.Context, c kubernetes.Interface) *HolderPodWatcher {
	return &HolderPodWatcher{
		ctx: ctx, client: c, Events: make(chan event.GenericEvent),
		watches: map[types.NamespacedName]map[holdKey]*podWatch{},
	}
}

// Follow watches the pods of the given holds, and stops the lock's other watches. A nil pod means unknown, and keeps
// any existing watch.
func (p *HolderPodWatcher) Follow(lock types.NamespacedName, holds map[holdKey]*v1alpha1.ObjectRef) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for hold, w := range p.watches[lock] {
		if _, wanted := holds[hold]; !wanted {
			w.stop()
			delete(p.watches[lock], hold)
		}
	}
	for hold, pod := range holds {
		if pod == nil || p.watches[lock][hold] != nil {
			continue
		}
		if p.watches[lock] == nil {
			p.watches[lock] = map[holdKey]*podWatch{}
		}
		ctx, stop := context.WithCancel(p.ctx)
		w := &podWatch{pod: pod, stop: stop}
		p.watches[lock][hold] = w
		go p.watch(ctx, lock, w)
	}
	if len(p.watches[lock]) == 0 {
		delete(p.watches, lock)
	}
}

// watch waits until the kubelet reports that a pod has ended. A pod that was only deleted from the API may still run.
func (p *HolderPodWatcher) watch(ctx context.Context, lock types.NamespacedName, w *podWatch) {
	pods := toolscache.NewListWatchFromClient(p.client.CoreV1().RESTClient(), "pods", lock.Namespace, fields.OneTermEqualSelector(metav1.ObjectNameField, w.pod.Name))
	_, err := watchtools.UntilWithSync(ctx, pods, &corev1.Pod{}, nil, func(e watch.Event) (bool, error) {
		pod, ok := e.Object.(*corev1.Pod)
		return ok && pod.UID == w.pod.UID && kubeletEnded(pod), nil
	})
	if err != nil {
		return // the watch was stopped
	}
	p.mu.Lock()
	w.ended = true
	p.mu.Unlock()
	select {
	case p.Events <- event.GenericEvent{Object: &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: lock.Namespace, Name: lock.Name}}}:
	case <-ctx.Done():
	}
}

// hasEnded reports whether the kubelet has reported the end of a hold's pod.
func (p *HolderPodWatcher) hasEnded(lock types.NamespacedName, h v1alpha1.Hold) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.watches[lock][keyOf(h)]
	return w != nil && w.ended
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

// podsToWatch returns the pod of each leased hold, if the lock has waiters.
func (d *decision) podsToWatch() map[holdKey]*v1alpha1.ObjectRef {
	holds := map[holdKey]*v1alpha1.ObjectRef{}
	for _, h := range d.Stored.Status.Holders {
		if h.LeaseDurationSeconds != nil && len(d.Effects.Waiting) > 0 {
			holds[keyOf(h)] = podOfHold(&d.snapshot, h)
		}
	}
	return holds
}
