// Package backend has the state that all requests and holds of one client share, and shuts it down.
package backend

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"k8s.io/utils/lru"

	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/identity"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// Each lock.Client has one Backend. It has the connections, the watches and the cached views, so that concurrent requests
// share them. It also knows everything that Close must stop, release or wait for: acquisitions (Begin), stored holds (Track),
// the holds that the application has (HandOut) and running callbacks (Protect). Those four register under the mutex and fail once
// Close has been called, so that nothing can slip in after Close has looked, and keep a lock that nobody releases.

// cachedViews is how many locks a client remembers. Evicting one costs a read on its next use.
const cachedViews = 4096

// Config configures a Backend. All fields are required.
type Config struct {
	REST      *rest.Config
	Namespace string
	Identity  identity.Identity
	Now       func() clock.Instant
	Log       *slog.Logger
	// OnRenewalFailure is called when a renewal fails without ending the hold.
	OnRenewalFailure func(h *hold.Hold, err error)
}

// Backend is one client's access to a namespace. It is safe for concurrent use.
type Backend struct {
	Config
	// ID names the client in status.lastClient. It begins with the pod's UID.
	ID string
	// Domain is the hold.Grant.Domain of the client's holds.
	Domain string
	// Inherited has the holds that the process was started under.
	Inherited enclosing.Holds
	Endpoint  *transport.Endpoint
	// Renewals carries renewals and releases, so that Requests cannot delay them.
	Renewals *transport.Rotating
	Requests *transport.Conn
	Watches  *watches.Pool
	Claims   *WaitingClaims
	PodOwner *PodOwner
	// Open ends when Close is called, and Lifetime when it returns.
	Open, Lifetime context.Context

	endOpen, endLifetime context.CancelFunc
	tasks, callbacks     counter
	closing              chan struct{} // held during Close

	mu      sync.Mutex
	views   *lru.Cache // of *view.View, by lock name
	lines   *lru.Cache // of *overload.Line
	newKeys *lru.Cache // of *overload.NewKeys, by parent
	stored  map[*hold.Hold]Role
	running sets.Set[*hold.Hold] // holds with a running callback

	handedOut sets.Set[*hold.Hold] // holds that the application has received, and has not released or lost
}

// New returns a Backend without contacting the API server.
func New(config Config) (*Backend, error) {
	b := &Backend{
		Config: config, ID: config.Identity.NewClientID(), Domain: config.REST.Host + " " + config.Namespace, Inherited: enclosing.FromEnv(config.Identity.Namespace),
		closing: make(chan struct{}, 1), views: lru.New(cachedViews), lines: lru.New(cachedViews), newKeys: lru.New(cachedViews),
		stored: map[*hold.Hold]Role{}, running: sets.New[*hold.Hold](), handedOut: sets.New[*hold.Hold](),
	}
	b.Lifetime, b.endLifetime = context.WithCancel(context.Background())
	b.Open, b.endOpen = context.WithCancel(b.Lifetime)
	var err error
	if b.Endpoint, err = transport.NewEndpoint(b.REST, b.Namespace); err != nil {
		return nil, err
	}
	if b.Renewals, err = transport.NewRotating(b.Lifetime, b.Endpoint); err != nil {
		return nil, err
	}
	if b.Requests, err = b.Endpoint.Connect(transport.NewQueue(transport.MaxRequests)); err != nil {
		return nil, err
	}
	b.Watches = watches.NewPool(b.Lifetime, b.Requests, b.Go, b.ID)
	b.PodOwner = newPodOwner(b)
	b.Claims = &WaitingClaims{backend: b, waiting: map[string]chan struct{}{}, renewed: b.Now()}
	return b, nil
}

// View returns the client's observations of a lock.
func (b *Backend) View(name string) *view.View {
	return cached(b, b.views, name, func() *view.View { return view.New(b.Requests, name, b.ID, b.Now) })
}

// cached returns an entry of one of the Backend's caches, and creates it if it is missing.
func cached[T any](b *Backend, cache *lru.Cache, key string, create func() *T) *T {
	b.mu.Lock()
	defer b.mu.Unlock()
	if known, ok := cache.Get(key); ok {
		return known.(*T)
	}
	entry := create()
	cache.Add(key, entry)
	return entry
}

// whileOpen calls f under the mutex, or returns ErrClosed.
func (b *Backend) whileOpen(f func()) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Open.Err() != nil {
		return lockerr.ErrClosed
	}
	f()
	return nil
}

// Begin starts an acquisition unless the client is closed or ctx has ended. The returned context also
// ends on Close, and after the timeout if that is positive. Close waits until done is called.
func (b *Backend) Begin(ctx context.Context, timeout time.Duration) (_ context.Context, done func(), _ error) {
	if err := b.whileOpen(b.tasks.add); err != nil {
		return nil, nil, err
	}
	if err := ctx.Err(); err != nil {
		b.tasks.done()
		return nil, nil, err
	}
	ctx, stop := retry.Either(ctx, b.Open)
	cancel := stop
	if timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, timeout)
	}
	return ctx, func() {
		cancel()
		stop()
		b.tasks.done()
	}, nil
}

// Role determines when Close releases a hold.
type Role int

const (
	// Ordinary holds are released first.
	Ordinary Role = iota
	// Heartbeat holds are released last, because that ends all holds in their session.
	Heartbeat
)

// Track makes Close release a hold. It returns ErrClosed if Close has been called.
func (b *Backend) Track(h *hold.Hold, role Role) error {
	return b.whileOpen(func() { b.stored[h] = role })
}

// Untrack undoes Track.
func (b *Backend) Untrack(h *hold.Hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.stored, h)
}

// HandOut records that the application is about to receive a hold, so that Close gives it time to stop. It returns
// ErrClosed if Close has been called.
func (b *Backend) HandOut(h *hold.Hold) error {
	return b.whileOpen(func() {
		b.handedOut.Insert(h)
		context.AfterFunc(h.Reliance(), func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.handedOut.Delete(h)
		})
	})
}

// Protect keeps Close from releasing a hold until done is called. Close interrupts the hold instead.
// It returns ErrClosed if Close has been called.
func (b *Backend) Protect(h *hold.Hold) (done func(), _ error) {
	return func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.running.Delete(h)
			b.callbacks.done()
		}, b.whileOpen(func() {
			b.running.Insert(h)
			b.callbacks.add()
		})
}
