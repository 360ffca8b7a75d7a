package locktest

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
)

var errOutage = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("simulated outage")}

// link is a network path that can be cut.
type link struct {
	next http.RoundTripper

	mu      sync.Mutex
	cuts    int
	streams sets.Set[*stream]
}

func newLink(next http.RoundTripper) *link { return &link{next: next, streams: sets.New[*stream]()} }

// RoundTrip implements http.RoundTripper.
func (l *link) RoundTrip(req *http.Request) (*http.Response, error) {
	if l.isCut() {
		return nil, errOutage
	}
	response, err := l.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts > 0 { // the cut has missed this watch
		_ = response.Body.Close()
	}
	s := &stream{response.Body, l}
	l.streams.Insert(s)
	response.Body = s
	return response, nil
}

func (l *link) isCut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cuts > 0
}

// cut fails new requests and ends the watches. Cuts can overlap.
func (l *link) cut() (restore func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cuts++
	for s := range l.streams {
		_ = s.ReadCloser.Close()
	}
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cuts--
	})
}

func (l *link) restoreAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cuts = 0
}

// stream is an open response body.
type stream struct {
	io.ReadCloser
	link *link
}

// Close implements io.Closer.
func (s *stream) Close() error {
	s.link.mu.Lock()
	defer s.link.mu.Unlock()
	s.link.streams.Delete(s)
	return s.ReadCloser.Close()
}
