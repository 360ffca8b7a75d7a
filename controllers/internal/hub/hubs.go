// Package hub connects to hub clusters, which host the locks that several clusters share. Each local Job or claim that
// requests such a lock is represented by a LockClaim at the hub.
package hub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Hubs holds the connections to all hubs. It is safe for concurrent use.
type Hubs struct {
	// Events receives the local locks whose hub claims have changed.
	Events chan event.GenericEvent

	ctx    context.Context //nolint:containedctx // of the connections, which outlive the reconcile that makes them
	dir    string
	member member

	mu   sync.Mutex
	hubs map[string]*Hub
}

// ErrUnknown means that a hub has no kubeconfig.
var ErrUnknown = errors.New("has no kubeconfig: correct spec.hub.name of the lock, or add the hub's kubeconfig under this name to the Secret distlock-hubs in the controller's namespace")

// reloadInterval is how often the kubeconfigs are read.
const reloadInterval = time.Second

// member identifies this cluster and replica to a hub.
type member struct {
	identity func(context.Context) (string, error)
	leads    func() bool
	held     func(ctx context.Context, hub string) []types.NamespacedName
}

// New returns Hubs without connections. dir contains one kubeconfig per hub, and connections end with ctx. identity
// returns this cluster's unique name, leads reports whether this replica is the leader, and held returns a hub's locks
// that are held locally.
func New(ctx context.Context, dir string, identity func(context.Context) (string, error), leads func() bool,
	held func(ctx context.Context, hub string) []types.NamespacedName,
) *Hubs {
	return &Hubs{Events: make(chan event.GenericEvent), ctx: ctx, dir: dir, member: member{identity, leads, held}, hubs: map[string]*Hub{}}
}

// Start implements manager.Runnable. It connects to every configured hub, so that revocations and stale claims are
// handled even if no local lock uses the hub.
func (h *Hubs) Start(ctx context.Context) error {
	for ctx.Err() == nil {
		for _, name := range h.names() {
			_, _ = h.Get(name) // the affected locks report the error
		}
		select {
		case <-time.After(reloadInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// names returns the hubs that have a kubeconfig or a connection.
func (h *Hubs) names() []string {
	files, _ := os.ReadDir(h.dir) // a missing directory means no hubs
	h.mu.Lock()
	defer h.mu.Unlock()
	names := slices.Collect(maps.Keys(h.hubs))
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), ".") && h.hubs[file.Name()] == nil {
			names = append(names, file.Name())
		}
	}
	return names
}

// NeedLeaderElection implements manager.LeaderElectionRunnable.
func (h *Hubs) NeedLeaderElection() bool { return false }

// Except returns the connected hubs other than the given one.
func (h *Hubs) Except(but string) []*Hub {
	h.mu.Lock()
	defer h.mu.Unlock()
	var others []*Hub
	for name, hub := range h.hubs {
		if name != but {
			others = append(others, hub)
		}
	}
	return others
}

// Get returns the connection to a hub. It connects on first use, and reconnects when the kubeconfig changes.
func (h *Hubs) Get(name string) (*Hub, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.hubs[name]
	if now != nil && now.kubeconfig == nil { // see Attach
		return now, nil
	}
	kubeconfig, err := os.ReadFile(filepath.Join(h.dir, filepath.Base(name)))
	if now != nil && bytes.Equal(now.kubeconfig, kubeconfig) {
		return now, nil
	}
	if now != nil {
		now.stop()
		delete(h.hubs, name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("hub %s %w", name, ErrUnknown)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the kubeconfig of hub %s: %w", name, err)
	}
	next, err := h.connect(h.ctx, name, kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("invalid kubeconfig for hub %s: %w", name, err)
	}
	h.hubs[name] = next
	return next, nil
}

// connect starts watching and probing a hub. It doesn't wait for a response.
func (h *Hubs) connect(ctx context.Context, name string, kubeconfig []byte) (*Hub, error) {
	c, err := dial(kubeconfig, h.dir)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	next := h.newHub(name, c, h.wake)
	next.kubeconfig = kubeconfig
	next.stop = stop
	if err := next.watch(ctx); err != nil {
		stop()
		return nil, err
	}
	go next.probeLoop(ctx)
	return next, nil
}

// Attach adds a hub without a kubeconfig or goroutines, for the simulator. The caller must call Probe periodically.
// Changes go to wake instead of Events.
func (h *Hubs) Attach(name string, c Connection, wake func(context.Context, types.NamespacedName)) (*Hub, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := h.newHub(name, c, wake)
	if err := next.watch(h.ctx); err != nil {
		return nil, err
	}
	h.hubs[name] = next
	return next, nil
}

func (h *Hubs) newHub(name string, c Connection, wake func(context.Context, types.NamespacedName)) *Hub {
	return &Hub{
		Name: name, Namespace: c.Namespace, client: c.Client, startWatch: c.Watch, member: h.member, wake: wake, timedOut: make(chan struct{}, 1),
		err: ErrConnecting, pending: sets.New[types.NamespacedName](), backoffs: map[types.NamespacedName]backoff{},
	}
}

// Reachable reports whether each hub responds. A hub with an invalid kubeconfig is unreachable. A hub without any
// kubeconfig is omitted, because that is reported on its locks.
func (h *Hubs) Reachable(ctx context.Context, cache client.Reader) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var locks v1alpha1.DistLockList
	_ = cache.List(ctx, &locks, client.UnsafeDisableDeepCopy) // fails only until the cache has synced
	configured, reachable := h.names(), map[string]bool{}
	for i := range locks.Items {
		if hub := locks.Items[i].Spec.Hub; hub != nil && slices.Contains(configured, hub.Name) {
			reachable[hub.Name] = false
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, hub := range h.hubs {
		reachable[name] = hub.Err() == nil
	}
	return reachable
}

func (h *Hubs) wake(ctx context.Context, lock types.NamespacedName) {
	select {
	case h.Events <- event.GenericEvent{Object: &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: lock.Namespace, Name: lock.Name}}}:
	case <-ctx.Done():
	}
}
