package reconnect

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"

	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// server is an API server without objects, whose events a test sends. It can't stream the initial objects.
type server struct {
	mu             sync.Mutex
	version        int
	err            error
	hidesEnd       bool          // a watch stays open after its timeout
	timeout        time.Duration // of the last watch
	lists, watches int
	watchedFrom    string
	current        *watch.RaceFreeFakeWatcher
}

func (s *server) list(context.Context, metav1.ListOptions) (runtime.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lists++
	return &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.Itoa(s.version)}}, s.err
}

func (s *server) watch(_ context.Context, o metav1.ListOptions) (watch.Interface, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, s.err
	}
	if o.SendInitialEvents != nil {
		return nil, apierrors.NewInternalError(errors.New("the storage can't stream"))
	}
	s.watches++
	s.watchedFrom = o.ResourceVersion
	s.current = watch.NewRaceFreeFake()
	s.timeout = time.Duration(*o.TimeoutSeconds) * time.Second
	if !s.hidesEnd {
		time.AfterFunc(s.timeout, s.current.Stop)
	}
	return s.current, nil
}

// after lets time pass, and then calls f while the informer is idle.
func (s *server) after(t *testing.T, d time.Duration, f func()) {
	t.Helper()
	retry.Sleep(t.Context(), d)
	synctest.Wait()
	s.mu.Lock()
	f()
	s.mu.Unlock()
	synctest.Wait()
}

func (s *server) send(event watch.EventType, version int) {
	s.current.Action(event, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "any", ResourceVersion: strconv.Itoa(version)}})
}

// startInformer returns once a tracked informer has an open watch at version 10.
func startInformer(t *testing.T) (s *server, isBehind func() bool) {
	t.Helper()
	s = &server{version: 10}
	caches := &Caches{}
	source := &toolscache.ListWatch{ListWithContextFunc: s.list, WatchFuncWithContext: s.watch}
	informer := caches.Track(toolscache.NewSharedIndexInformer)(source, &corev1.Pod{}, 0, nil)
	go informer.RunWithContext(logr.NewContext(t.Context(), logr.Discard()))
	s.after(t, time.Second, func() { s.send(watch.Bookmark, 10) })
	return s, func() bool { return caches.IsBehind(&corev1.Pod{}) }
}

// Watches that end on schedule cost no request, and leave the cache current.
func TestCaches_SteadyState(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s, isBehind := startInformer(t)
		s.after(t, 0, func() { s.lists = 0 })
		for range 60 {
			s.after(t, time.Minute, func() { s.version++ })
			if isBehind() {
				t.Fatal("the cache is behind")
			}
		}
		s.after(t, 0, func() {
			if s.lists != 0 || s.watches < 6 {
				t.Errorf("%d lists and %d watches in an hour", s.lists, s.watches)
			}
		})
	})
}

// After a break, only the current version ends the doubt. Neither an open watch nor time does.
func TestCaches_BehindUntilCaughtUp(t *testing.T) {
	for _, last := range []watch.EventType{watch.Deleted, watch.Bookmark} {
		virtualtime.Run(t, func(t *testing.T) {
			s, isBehind := startInformer(t)
			s.after(t, time.Second, func() {
				s.version = 100
				s.current.Stop()
			})
			s.after(t, 4*time.Minute, func() { s.send(watch.Added, 99) })
			if !isBehind() {
				t.Error("the cache counts as current during the replay")
			}
			s.after(t, 0, func() { s.send(last, 100) })
			if isBehind() {
				t.Errorf("the cache is behind after the event %s with the current version", last)
			}
		})
	}
}

// A watch whose connection has failed its health check is resumed at once. A list would not show the last version of an
// object that was deleted meanwhile.
func TestPromptly_SilentConnection(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s, isBehind := startInformer(t)
		s.after(t, time.Second, func() {
			s.version = 100
			lost := errors.New("unable to decode an event from the watch stream: http2: client connection lost")
			s.current.Error(apierrors.NewClientErrorReporter(http.StatusInternalServerError, http.MethodGet, "ClientWatchDecoding").AsObject(lost))
		})
		s.after(t, 0, func() {
			if s.watches != 2 || s.watchedFrom != "10" {
				t.Errorf("watch number %d began at version %s, want number 2 at 10", s.watches, s.watchedFrom)
			}
		})
		if !isBehind() {
			t.Error("the cache counts as current before the replay")
		}
	})
}

// A watch whose end a proxy has hidden is resumed soon after its timeout, and the cache is behind until it has caught up.
func TestPromptly_WatchOutlivesTimeout(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s, isBehind := startInformer(t)
		s.after(t, time.Second, func() {
			s.hidesEnd = true
			s.current.Stop()
		})
		var timeout time.Duration
		s.after(t, 0, func() {
			timeout = s.timeout
			s.send(watch.Bookmark, 10)
			s.version = 100
		})
		s.after(t, timeout+watchMargin-time.Second, func() {
			if s.watches != 2 {
				t.Errorf("%d watches were opened before the margin had passed, want 2", s.watches)
			}
		})
		s.after(t, 2*time.Second, func() {
			if s.watches != 3 || s.watchedFrom != "10" {
				t.Errorf("watch number %d began at version %s, want number 3 at 10", s.watches, s.watchedFrom)
			}
		})
		if !isBehind() {
			t.Error("the cache counts as current before the replay")
		}
	})
}

// However long an outage was, the watch is open again a few seconds after the API server has stopped denying it.
func TestPromptly_LongOutage(t *testing.T) {
	for _, failure := range []error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH, apierrors.NewServiceUnavailable("no")} {
		virtualtime.Run(t, func(t *testing.T) {
			s, isBehind := startInformer(t)
			s.after(t, time.Second, func() {
				s.err = failure
				s.current.Stop()
			})
			if !isBehind() {
				t.Errorf("%v: the cache counts as current without a watch", failure)
			}
			s.after(t, 100*time.Second, func() { s.err = apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("starting")) })
			s.after(t, 5*time.Second, func() { s.err = nil })
			s.after(t, 5*time.Second, func() {
				if s.watches != 2 {
					t.Errorf("%v: %d watches were opened, want 2", failure, s.watches)
				}
			})
		})
	}
}

// A watch is resumed after errors of etcd or a proxy, and so gets the events that a list would skip. startInformer shows
// that the same error makes the informer list if it has asked for the initial objects.
func TestPromptly_ServerErrorResumesWatch(t *testing.T) {
	for _, code := range []int{http.StatusInternalServerError, http.StatusBadGateway} {
		virtualtime.Run(t, func(t *testing.T) {
			s, _ := startInformer(t)
			s.after(t, time.Second, func() {
				s.version = 100
				s.err = apierrors.NewGenericServerResponse(code, http.MethodGet, schema.GroupResource{}, "", "", 0, true)
				s.current.Stop()
			})
			s.after(t, 10*time.Second, func() { s.err = nil })
			s.after(t, time.Minute, func() {
				if s.watches != 2 || s.watchedFrom != "10" {
					t.Errorf("status %d: watch number %d began at version %s, want number 2 at 10", code, s.watches, s.watchedFrom)
				}
			})
		})
	}
}
