// Package watchestest has a model of an API server with one DistLock, for tests of time limits on virtual time.
package watchestest

import (
	"context"
	"io"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/retry"
)

// Fault is what is wrong with the API server, or with the way to it.
type Fault string

// The faults.
const (
	Healthy        Fault = "no fault"
	NoBookmarks    Fault = "a proxy drops bookmarks"
	StalledCache   Fault = "the watch cache has stalled" // watches have old bookmarks, and end on time
	BufferedEvents Fault = "a proxy holds back events"
	BufferedHeader Fault = "a proxy holds back the header"
	TunnelHangs    Fault = "the tunnel hangs"
	TunnelCloses   Fault = "the tunnel closes"
)

// WatchFaults leave reads working, and Outages do not.
var (
	WatchFaults = []Fault{NoBookmarks, StalledCache, BufferedEvents, BufferedHeader}
	Outages     = []Fault{TunnelHangs, TunnelCloses}
)

// tick is how often a watch or a hanging request looks for a change.
const tick = 100 * time.Millisecond

// Counts are the numbers of requests so far.
type Counts struct{ All, FullLists int }

// Server serves the lock ledger. Other objects change before each read, so its revision keeps growing. It is safe for
// concurrent use.
type Server struct {
	client.WithWatch
	// Latency is how long each request takes to begin. Set it before the first one.
	Latency time.Duration

	mu       sync.Mutex
	fault    Fault
	revision int
	changed  int // the revision of the lock
	deleted  bool
	counts   Counts
}

// NewServer returns a healthy server.
func NewServer() *Server { return &Server{fault: Healthy, revision: 100, changed: 100} }

// SetFault replaces the fault.
func (s *Server) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Change updates or recreates the lock, and returns its resource version.
func (s *Server) Change() string { return s.write(false) }

// Remove deletes the lock.
func (s *Server) Remove() { s.write(true) }

func (s *Server) write(deleted bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	s.changed = s.revision
	s.deleted = deleted
	return strconv.Itoa(s.changed)
}

// Restore returns to an earlier revision, as restoring etcd does, and returns the lock's resource version.
func (s *Server) Restore() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision = 1
	s.changed = 1
	return strconv.Itoa(s.changed)
}

// Counts returns the numbers of requests.
func (s *Server) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

func (s *Server) currentFault() Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault
}

// admit counts a request, and delays or fails it.
func (s *Server) admit(ctx context.Context) error {
	s.mu.Lock()
	s.counts.All++
	s.mu.Unlock()
	retry.Sleep(ctx, s.Latency)
	for s.currentFault() == TunnelHangs && ctx.Err() == nil {
		retry.Sleep(ctx, tick)
	}
	if s.currentFault() == TunnelCloses {
		return io.EOF
	}
	return ctx.Err()
}

func lockAt(revision int) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "ledger", ResourceVersion: strconv.Itoa(revision)}}
}

// Get implements client.Reader.
func (s *Server) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if err := s.admit(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l, isLock := into.(*v1alpha1.DistLock)
	if !isLock || s.deleted {
		return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
	}
	*l = *lockAt(s.changed)
	return nil
}

// List implements client.Reader.
func (s *Server) List(ctx context.Context, into client.ObjectList, opts ...client.ListOption) error {
	if err := s.admit(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if (&client.ListOptions{}).ApplyOptions(opts).Limit != 1 {
		s.counts.FullLists++
	}
	s.revision++
	into.SetResourceVersion(strconv.Itoa(s.revision))
	if locks, areLocks := into.(*v1alpha1.DistLockList); areLocks && !s.deleted {
		locks.Items = []v1alpha1.DistLock{*lockAt(s.changed)}
	}
	return nil
}

// Watch implements client.WithWatch.
func (s *Server) Watch(ctx context.Context, _ client.ObjectList, opts ...client.ListOption) (watch.Interface, error) {
	if err := s.admit(ctx); err != nil {
		return nil, err
	}
	if s.currentFault() == BufferedHeader {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	options := (&client.ListOptions{}).ApplyOptions(opts).Raw
	sent, _ := strconv.Atoi(options.ResourceVersion) // an empty one begins with the current state
	w := watch.NewRaceFreeFake()
	go func() {
		defer w.Stop()
		for left := time.Duration(*options.TimeoutSeconds) * time.Second; ctx.Err() == nil; left -= tick {
			switch s.currentFault() {
			case TunnelCloses:
				return
			case TunnelHangs, BufferedEvents, BufferedHeader:
				<-ctx.Done()
			case Healthy, NoBookmarks, StalledCache:
				if left <= 0 {
					return
				}
				sent = s.deliver(w, sent, left == 2*time.Second)
			}
			retry.Sleep(ctx, tick)
		}
	}()
	return w, nil
}

// deliver sends what follows a revision, and returns the last revision that it has sent.
func (s *Server) deliver(w *watch.RaceFreeFakeWatcher, sent int, isBookmarkDue bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fault != StalledCache && s.changed > sent {
		sent = s.changed
		if s.deleted {
			w.Delete(lockAt(sent))
		} else {
			w.Modify(lockAt(sent))
		}
	}
	if isBookmarkDue && s.fault != NoBookmarks {
		if s.fault != StalledCache {
			sent = max(sent, s.revision)
		}
		w.Action(watch.Bookmark, lockAt(sent))
	}
	return sent
}
