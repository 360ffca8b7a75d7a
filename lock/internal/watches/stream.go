package watches

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file has the goroutine that reads one watch and passes each version to the subscribers that it concerns. It never
// blocks on a subscriber, because that would delay the grants of all others. It reopens the watch only after Pool.Pause. If
// the watch ends for any other reason, events might have been lost, so the stream closes all its subscriptions, and their
// requests read the lock.

// stream is a watch that lasts while it has subscribers.
type stream struct {
	pool    *Pool
	topic   topic
	stop    context.CancelFunc
	started chan struct{} // closed once the watch is established or err is set
	err     error
	resume  chan string // the resourceVersion to continue from after a pause

	// Guarded by pool.mu.
	subscribers sets.Set[*Subscription]
	pause       context.CancelFunc // nil while paused
	newest      *v1alpha1.DistLock // of the delivered versions
}

func (s *stream) run(ctx context.Context) {
	defer s.stop()
	w, err := s.open(ctx, "0") // start from the watch cache: the last observed version might be compacted
	s.err = err
	close(s.started)
	for err == nil {
		for e := range w.ResultChan() {
			lock, ok := e.Object.(*v1alpha1.DistLock)
			if !ok {
				break // an error event
			}
			s.deliver(lock, e.Type == watch.Deleted)
		}
		w.Stop()
		from := s.awaitResume(ctx)
		if from == "" {
			break
		}
		w, err = s.open(ctx, from)
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.retireLocked()
	for sub := range s.subscribers {
		sub.endLocked()
		s.pool.RecordDisruption()
	}
}

func (s *stream) open(ctx context.Context, from string) (watch.Interface, error) {
	selector := fields.Set{}
	if s.topic.lock != "" {
		selector[metav1.ObjectNameField] = s.topic.lock
	}
	if s.topic.mode == v1alpha1.Exclusive {
		selector["status.lastClient"] = s.pool.client
	}
	ctx, cancel := context.WithCancel(ctx)
	w, err := s.pool.conn.WatchLocks(ctx, metav1.ListOptions{FieldSelector: selector.String(), ResourceVersion: from})
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.pause = cancel
	return w, err
}

// retireLocked makes later subscribers start a new watch.
func (s *stream) retireLocked() {
	if s.pool.streams[s.topic] == s {
		delete(s.pool.streams, s.topic)
	}
}

// awaitResume returns the version to continue from, or "" if the watch has ended permanently.
func (s *stream) awaitResume(ctx context.Context) string {
	s.pool.mu.Lock()
	paused := s.pause == nil
	s.pool.mu.Unlock()
	if !paused {
		return ""
	}
	select {
	case from := <-s.resume:
		return from
	case <-ctx.Done():
		return ""
	}
}

// deliver sends a version to its subscribers. gone means that the lock was deleted or granted to
// another client, so they must read it.
func (s *stream) deliver(lock *v1alpha1.DistLock, gone bool) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.newest == nil || view.IsOlder(s.newest, lock) { // a paused watch can still deliver older versions
		s.newest = lock
	}
	for sub := range s.subscribers {
		grantedToOther := sub.owner != "" && sub.owner != lock.Status.LastGranted
		if sub.closed || sub.lock != lock.Name || grantedToOther {
			continue
		}
		if gone {
			sub.endLocked()
			continue
		}
		select {
		case sub.versions <- lock:
		default: // a slow subscriber reads instead
			sub.endLocked()
		}
	}
}
