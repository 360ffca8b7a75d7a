// Package locktest runs the real lock.Client against an in-memory cluster, for unit tests.
//
//	func TestBusyOrder(t *testing.T) {
//		cluster := locktest.New(t, "orders")
//		service := NewService(cluster.Client())
//		cluster.Hold(lock.Key("orders", "pi_3MtwBw")) // another replica has the order
//		...
//	}
//
// It uses no network, so it works in a testing/synctest bubble, where leases and timeouts take no real
// time. It does not model Jobs, RBAC, admission policies, spec validation, hubs, or the limit and
// deletion of per-key locks. A multi-lock request collects no locks, so it is granted only when all of
// them are free at once.
package locktest

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/memory"
)

// TB is the part of testing.TB that a Server uses.
type TB interface {
	Helper()
	Cleanup(f func())
	Errorf(format string, args ...any)
}

// Server is an in-memory API server and controller. It is safe for concurrent use.
type Server struct {
	t       TB // nil for NewServer
	cluster *memory.Cluster
	host    string
	network *link

	mu      sync.Mutex
	clients map[*lock.Client]*link
	holds   sets.Set[*lock.Hold]
	revoked []*lock.Hold // their holders may not have released them
	// implicit has the locks that allow run-once work although the test has not configured that.
	implicit sets.Set[string]
}

// New returns a Server that is closed when the test ends. It has the named mutexes, each of which
// also allows per-key locks. In a cluster, a lock is either a mutex or a parent. For other
// settings, use [Server.Apply]. Misuse, such as revoking a free lock, fails the test.
//
// For run-once work, apply spec.remember, which a real lock requires. The named locks record such work
// without it, but the Server then logs a warning.
func New(t TB, locks ...string) *Server {
	s := NewServer(locks...)
	s.t = t
	t.Cleanup(s.Close)
	return s
}

// NewServer is [New] for use outside a test. Misuse panics. The caller must call [Server.Close].
func NewServer(locks ...string) *Server {
	cluster := memory.New()
	s := &Server{
		cluster: cluster, host: fmt.Sprintf("http://%.8s.locktest.invalid", uuid.NewUUID()), network: newLink(cluster),
		clients: map[*lock.Client]*link{}, holds: sets.New[*lock.Hold](), implicit: sets.New[string](),
	}
	for _, name := range locks {
		if err := acquire.CheckNames(name); err != nil {
			s.fail("New: %v", err)
		}
		cluster.ApplyWithKeys(name, v1alpha1.DistLockSpec{Remember: 100})
	}
	s.implicit.Insert(locks...)
	return s
}

// Apply creates a lock or replaces its spec.
func (s *Server) Apply(name string, spec v1alpha1.DistLockSpec) {
	if err := acquire.CheckNames(name); err != nil {
		s.fail("Apply: %v", err)
	}
	s.cluster.Apply(name, spec)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.implicit.Delete(name)
}

// Client returns a new client, which acts as a separate process. The Server closes it.
func (s *Server) Client(opts ...lock.ClientOption) *lock.Client {
	network := newLink(s.network)
	c, err := lock.NewClient(&rest.Config{Host: s.host, Transport: network}, append(slices.Clip(opts), lock.Namespace(memory.Namespace), lock.OnEvent(s.track))...)
	if err != nil {
		panic(err) // the config is constant
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients[c] = network
	return c
}

// Config returns a config for code that calls lock.NewClient itself. Such a client notices Revoke and
// Expire at its next renewal. Unlike in a cluster, clients in all namespaces share the same locks.
func (s *Server) Config() *rest.Config { return &rest.Config{Host: s.host, Transport: s.network} }

func (s *Server) track(_ context.Context, e lock.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.Kind == lock.EventAcquired {
		s.holds.Insert(e.Hold)
	} else {
		s.holds.Delete(e.Hold)
	}
	if e.Kind == lock.EventLost && errors.Is(e.Err, lock.ErrRevoked) {
		s.revoked = append(s.revoked, e.Hold)
	}
}

// Hold acquires a free lock as another process would, and keeps it until it is released.
func (s *Server) Hold(name string, opts ...lock.Option) *lock.Hold {
	h, err := s.Client().TryAcquire(context.Background(), name, opts...)
	if err != nil {
		s.fail("Hold(%q): %v", name, err)
	}
	return h
}

// Status returns a lock's holders, queue and run-once records. It is empty if the lock does not exist.
func (s *Server) Status(name string) v1alpha1.DistLockStatus { return s.cluster.Status(name) }

// Held reports whether a lock has a holder.
func (s *Server) Held(name string) bool { return len(s.Status(name).Holders) > 0 }

// Revoke revokes a lock's holds, as an administrator would. When it returns, the contexts of connected
// holders are canceled with lock.ErrRevoked. The lock stays held until they release it or it expires.
//
// In a cluster, a holder can keep working until its next renewal, for up to a third of its lease. To test
// that, create the holder's client from [Server.Config].
func (s *Server) Revoke(name string) {
	s.end("Revoke", name, func(state protocol.State, h v1alpha1.Hold) (protocol.State, error) {
		return state.Revoke(h.Owner, time.Now())
	})
}

// Expire ends a lock's holds as if their processes had been paused for a whole lease, and grants the
// lock to the next waiter. When it returns, the contexts of connected holders are canceled with
// lock.ErrLost. To test fencing with a holder that does not notice, call [Server.Partition] first.
func (s *Server) Expire(name string) {
	s.end("Expire", name, func(state protocol.State, h v1alpha1.Hold) (protocol.State, error) {
		return state.Expire(h.Owner, h.FencingToken, time.Since(h.AcquireTime.Time), time.Now())
	})
}

func (s *Server) end(action, name string, transition func(protocol.State, v1alpha1.Hold) (protocol.State, error)) {
	if len(s.cluster.EndHolds(name, transition)) == 0 {
		s.fail("%s(%q): the lock is not held; for a per-key lock, pass lock.Key(parent, key)", action, name)
	}
	s.mu.Lock()
	holds := s.holds.UnsortedList()
	s.mu.Unlock()
	for _, h := range holds {
		if slices.Contains(protocol.LockNames(h.Name()), name) {
			_ = h.Check(context.Background()) // ends the hold
		}
	}
}

// Pause pauses a lock for maintenance until resume is called, as kubectl distlock pause does. Current
// holders keep running, and all other requests wait.
//
// Pausing a lock does not pause its per-key locks. To pause a key, Apply and pause its lock.
func (s *Server) Pause(name string) (resume func()) {
	if !s.cluster.Exists(name) {
		s.fail("Pause(%q): the lock does not exist; pass it to New or Apply", name)
		return func() {}
	}
	claim := protocol.PauseClaim(types.NamespacedName{Namespace: memory.Namespace, Name: name}, string(uuid.NewUUID()), "locktest")
	return s.cluster.AddClaim(claim)
}

// Outage makes the API server unreachable for all clients until restore is called. Acquisitions fail
// with lock.ErrUnavailable, with lock.Wait only after that time. Holds are lost when their leases run out.
func (s *Server) Outage() (restore func()) { return s.network.cut() }

// Partition is [Server.Outage] for one of the Server's clients.
func (s *Server) Partition(c *lock.Client) (restore func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clients[c] == nil {
		s.fail("Partition: the client does not come from this Server's Client method")
		return func() {}
	}
	return s.clients[c].cut()
}

// StopController stops the controller until restart is called. Existing locks keep working, but new
// per-key locks and multi-lock acquisitions do not.
func (s *Server) StopController() (restart func()) {
	s.cluster.PauseController(true)
	return func() { s.cluster.PauseController(false) }
}

// leftoverDelay lets all clients stop acquiring before the holds that a test has left behind are released.
const leftoverDelay = 20 * time.Millisecond

// releaseLeftovers releases all holds, so that closing their clients need not wait for their validity to pass.
func (s *Server) releaseLeftovers() {
	s.mu.Lock()
	holds := append(s.holds.UnsortedList(), s.revoked...)
	s.mu.Unlock()
	for _, h := range holds {
		go func() { _ = h.Release(context.Background()) }() // its client's Close waits for it
	}
}

// Close ends all outages, closes the clients and stops the controller. It releases the holds that a test has left behind.
func (s *Server) Close() {
	s.mu.Lock()
	clients := maps.Clone(s.clients)
	s.mu.Unlock()
	s.network.restoreAll()
	ctx, cancel := context.WithTimeout(context.Background(), 0) // Close's own grace period is enough in memory
	defer cancel()
	var closing sync.WaitGroup
	for c, network := range clients {
		network.restoreAll()
		closing.Go(func() { _ = c.Close(ctx) }) // a test can leave lost holds behind
	}
	defer time.AfterFunc(leftoverDelay, s.releaseLeftovers).Stop()
	closing.Wait()
	s.cluster.PauseController(true)
	s.warnOfImplicitRemember()
}

// warnOfImplicitRemember reports run-once work that a real lock with the same configuration would reject.
func (s *Server) warnOfImplicitRemember() {
	logf := log.Printf
	if t, ok := s.t.(interface{ Logf(string, ...any) }); ok {
		logf = t.Logf
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, recording := range s.cluster.Recording() {
		for _, name := range []string{recording, protocol.ParentOf(recording)} {
			if s.implicit.Has(name) {
				s.implicit.Delete(name)
				logf("locktest: warning: lock.Once was used on %q, which a cluster rejects unless the lock has spec.remember; set it with Apply", name)
			}
		}
	}
}

func (s *Server) fail(format string, args ...any) {
	if s.t == nil {
		panic(fmt.Sprintf("locktest: "+format, args...))
	}
	s.t.Helper()
	s.t.Errorf("locktest: "+format, args...)
}
