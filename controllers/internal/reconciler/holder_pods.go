package reconciler

// The controller's cache has only the pods of gated Jobs. This file watches other pods one by one, where a hold depends
// on them. The pod of a startup claim shows when that claim ends. The pod of an application shows that its holder has
// died, so the waiters need not wait for the lease to expire.
//
// After each decision, Follow starts and stops the lock's watches. A watch records the state of its pod and enqueues
// the lock, and the next reconcile reads that state. A pod that is not watched has the zero state, which ends no hold.

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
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

	revisions revisionMemory

	mu      sync.Mutex
	open    int // the number of watches
	watches map[types.NamespacedName]map[podWatchID]*podWatch
}

// optionalWatchLimit is the number of open watches from which a replica starts no optional ones.
const optionalWatchLimit = 128

// podWatchTime is the least time after which a watch is renewed, in case it has gone silent. Jitter can double it.
const podWatchTime = 5 * time.Minute

type watchedPod struct {
	key             types.NamespacedName
	uid             types.UID
	run             string // of a startup claim
	yieldsOnFailure bool   // see lockclaim.YieldsOnFailure
	optional        bool   // the watch only lets a deleted pod leave the queue sooner
}

type podWatch struct {
	watchedPod
	podState
	stop context.CancelFunc
}

// podState is what a watch has shown of a pod.
type podState struct {
	protocol.StartupPod
	revision     protocol.Revision
	yields       bool   // its claim yields on failure, and it has a revision
	unprobed     string // see workload.UnprobedApplication
	blockedSince time.Time
	goneSince    time.Time
	ended        bool // by kubeletEnded. A pod that was only deleted from the API may still run.
}

// at returns the state with its durations up to now.
func (s podState) at(now time.Time) podState {
	if s.Blocked {
		s.BlockedFor = now.Sub(s.blockedSince)
	}
	if s.Gone {
		s.GoneFor = now.Sub(s.goneSince)
	}
	return s
}

// mayYield reports whether the pod's start has failed and its claim yields on failure. left is the time until a current
// error counts as a failure, or zero.
func (s podState) mayYield() (may bool, left time.Duration) {
	if !s.yields {
		return false, 0
	}
	return protocol.HasFailedToStart(s.StartupPod)
}

// podWatchID identifies a hold, or a startup claim. An owner can hold a lock more than once, so the ID includes the token.
type podWatchID struct {
	owner   string
	token   int64
	startup string // see watchIDOfStartup
}

func watchIDOfHold(h v1alpha1.Hold) podWatchID {
	return podWatchID{owner: h.Owner, token: h.FencingToken}
}

// NewHolderPodWatcher returns a HolderPodWatcher. Its watches end with ctx.
func NewHolderPodWatcher(ctx context.Context, c kubernetes.Interface, clk clock.PassiveClock) *HolderPodWatcher {
	p := &HolderPodWatcher{
		ctx: ctx, client: c, clock: clk, Events: make(chan event.GenericEvent),
		watches: map[types.NamespacedName]map[podWatchID]*podWatch{},
	}
	p.Start = func(ctx context.Context, lock, pod types.NamespacedName, observe func(*corev1.Pod) bool) {
		go p.watch(ctx, lock, pod, observe)
	}
	return p
}

// Follow watches the pods of the given holds, and stops the lock's other watches. A nil pod means unknown, and keeps
// any existing watch. A nil map forgets the lock.
func (p *HolderPodWatcher) Follow(lock types.NamespacedName, holds map[podWatchID]*watchedPod) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if holds == nil {
		p.revisions.forgetLock(lock)
	}
	for hold, w := range p.watches[lock] {
		if _, wanted := holds[hold]; !wanted {
			w.stop()
			p.open--
			delete(p.watches[lock], hold)
		}
	}
	for _, hold := range slices.SortedFunc(maps.Keys(holds), compareOwners) { // the simulator needs a fixed order
		pod := holds[hold]
		if pod == nil || p.watches[lock][hold] != nil {
			continue
		}
		if pod.optional && p.open >= optionalWatchLimit {
			continue
		}
		if p.watches[lock] == nil {
			p.watches[lock] = map[podWatchID]*podWatch{}
		}
		ctx, stop := context.WithCancel(p.ctx)
		w := &podWatch{watchedPod: *pod, stop: stop}
		p.watches[lock][hold] = w
		p.open++
		p.Start(ctx, lock, pod.key, func(version *corev1.Pod) bool { return ctx.Err() == nil && p.observe(lock, w, version) })
	}
	if len(p.watches[lock]) == 0 {
		delete(p.watches, lock)
	}
}

func compareOwners(a, b podWatchID) int { return strings.Compare(a.owner, b.owner) }

// watch implements Start. It uses no informer, which needs several times the memory.
func (p *HolderPodWatcher) watch(ctx context.Context, lock, key types.NamespacedName, observe func(*corev1.Pod) bool) {
	report := func(pod *corev1.Pod) {
		if !observe(pod) {
			return
		}
		select {
		case p.Events <- event.GenericEvent{Object: &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: lock.Namespace, Name: lock.Name}}}:
		case <-ctx.Done():
		}
	}
	backoff := wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 1, Steps: math.MaxInt, Cap: 15 * time.Second}
	delay := backoff.DelayWithReset(clock.RealClock{}, 2*time.Minute)
	for {
		if err := p.listAndWatch(ctx, key, report); err != nil && ctx.Err() == nil {
			log.FromContext(ctx).Error(err, "Cannot watch a pod", "pod", key)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay()):
		}
	}
}

// listAndWatch reports the current version of a pod, and then each change until the watch ends.
func (p *HolderPodWatcher) listAndWatch(ctx context.Context, key types.NamespacedName, report func(*corev1.Pod)) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Jitter(podWatchTime, 1))
	defer cancel()
	pods := p.client.CoreV1().Pods(key.Namespace)
	options := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, key.Name).String()}
	list, err := pods.List(ctx, options) // only a live read proves that the pod is gone
	if err != nil {
		return err
	}
	if len(list.Items) == 0 {
		report(nil)
	} else {
		report(&list.Items[0])
	}
	options.ResourceVersion = list.ResourceVersion
	w, err := pods.Watch(ctx, options)
	if err != nil {
		return err
	}
	defer w.Stop()
	for e := range w.ResultChan() {
		pod, isPod := e.Object.(*corev1.Pod)
		if !isPod { // an error, from which the next list recovers
			return nil
		}
		report(pod)
		if e.Type == watch.Deleted {
			report(nil)
		}
	}
	return nil
}

// observe records a version of a pod, and reports whether the state has changed.
func (p *HolderPodWatcher) observe(lock types.NamespacedName, w *podWatch, pod *corev1.Pod) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := w.podState
	switch {
	case pod != nil && pod.UID == w.uid:
		w.podState = podState{StartupPod: workload.StartupPodOf(pod, w.run), revision: workload.RevisionOf(pod), unprobed: workload.UnprobedApplication(pod), ended: kubeletEnded(pod)}
		w.Ready = w.Ready || before.Ready
		w.yields = w.yieldsOnFailure && w.revision != protocol.Revision{}
		w.blockedSince = before.blockedSince
		if w.Blocked && !before.Blocked {
			w.blockedSince = p.clock.Now()
		}
	case !w.Gone:
		w.Deleted = true
		w.Gone = true
		w.Blocked = false
		w.goneSince = p.clock.Now()
	}
	if w.Ready {
		p.revisions.forget(lock, w.revision)
	}
	return w.podState != before
}

// markFailedRevisions remembers the revisions of the watched pods that may yield. That includes a pod whose claim another
// replica has just deleted. It returns the time until the next current error counts as a failure, or zero.
func (p *HolderPodWatcher) markFailedRevisions(lock types.NamespacedName) (next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock.Now()
	for _, hold := range slices.SortedFunc(maps.Keys(p.watches[lock]), compareOwners) { // the last revision of a workload counts
		pod := p.watches[lock][hold].at(now)
		may, left := pod.mayYield()
		if may {
			p.revisions.markFailed(lock, pod.revision)
		}
		next = protocol.Soonest(next, left)
	}
	return next
}

// state returns what is known of a pod, which is the zero value if it is not watched.
func (p *HolderPodWatcher) state(lock types.NamespacedName, hold podWatchID) podState {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watches[lock][hold]; w != nil {
		return w.at(p.clock.Now())
	}
	return podState{}
}

// kubeletEnded reports whether the kubelet has reported all of a pod's containers as stopped. The phase is not enough,
// because pod garbage collection sets it without contacting the node.
func kubeletEnded(pod *corev1.Pod) bool {
	if !workload.IsTerminal(pod) || len(pod.Status.ContainerStatuses) < len(pod.Spec.Containers) {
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
func (d *decision) podOfHold(h v1alpha1.Hold) *v1alpha1.ObjectRef {
	if h.Ref == nil {
		return nil
	}
	if h.Ref.Kind == "Pod" && h.Ref.APIVersion == "v1" {
		return h.Ref
	}
	if claim := d.Claims[h.Ref.UID]; claim != nil {
		return lockclaim.OwnerPod(claim)
	}
	return d.SessionPods[h.Ref.UID]
}

// podsToWatch returns the startupPods, and the pod of each leased hold if the lock has waiters.
func (d *decision) podsToWatch() map[podWatchID]*watchedPod {
	holds := d.startupPods()
	for _, h := range d.Stored.Status.Holders {
		if h.LeaseDurationSeconds == nil || len(d.Effects.Waiting) == 0 {
			continue
		}
		holds[watchIDOfHold(h)] = nil
		if pod := d.podOfHold(h); pod != nil {
			holds[watchIDOfHold(h)] = &watchedPod{key: types.NamespacedName{Namespace: d.Key.Namespace, Name: pod.Name}, uid: pod.UID}
		}
	}
	return holds
}
