package fleet

import (
	"context"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// Link is a network connection between a member and the hub, which can be cut and slowed down.
type Link struct {
	listener net.Listener
	target   string
	delay    atomic.Int64 // of what is sent either way, in nanoseconds

	mu    sync.Mutex
	cut   bool
	conns map[net.Conn]bool
}

// NewLink returns a link to the server at a URL.
func NewLink(ctx context.Context, server string) (*Link, error) {
	target, err := url.Parse(server)
	if err != nil {
		return nil, err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &Link{listener: listener, target: target.Host, conns: map[net.Conn]bool{}}
	go l.serve()
	return l, nil
}

// URL returns the URL of the server at the other end.
func (l *Link) URL() string { return "https://" + l.listener.Addr().String() }

// Cut closes all connections, and rejects new ones until it is called with false.
func (l *Link) Cut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
	for c := range l.conns {
		_ = c.Close()
	}
}

// SetLatency adds latency to all traffic.
func (l *Link) SetLatency(delay time.Duration) { l.delay.Store(int64(delay)) }

// Close ends the link.
func (l *Link) Close() {
	_ = l.listener.Close()
	l.Cut(true)
}

func (l *Link) serve() {
	for {
		near, err := l.listener.Accept()
		if err != nil {
			return
		}
		go l.forward(near)
	}
}

func (l *Link) forward(near net.Conn) {
	defer func() { _ = near.Close() }()
	far, err := net.Dial("tcp", l.target) //nolint:noctx // a server on this machine
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	if !l.add(near, far) {
		return
	}
	defer l.remove(near, far)
	go func() {
		_, _ = io.Copy(far, delayedReader{near, l})
		_ = far.Close()
	}()
	_, _ = io.Copy(near, delayedReader{far, l})
}

// delayedReader adds the link's latency to each read.
type delayedReader struct {
	io.Reader
	link *Link
}

func (s delayedReader) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	<-time.After(time.Duration(s.link.delay.Load()))
	return n, err
}

func (l *Link) add(conns ...net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.cut {
		for _, c := range conns {
			l.conns[c] = true
		}
	}
	return !l.cut
}

func (l *Link) remove(conns ...net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range conns {
		delete(l.conns, c)
	}
}
