package main

import (
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// proxy forwards to the API server until it is cut, and then drops all traffic silently.
type proxy struct {
	url string
	l   net.Listener

	mu           sync.Mutex
	disconnected bool
	hangsUp      bool // it closes each new connection
	accepted     int
	conns        []net.Conn
}

func newProxy(t *testing.T, server string) *proxy {
	t.Helper()
	return newProxyAt(t, server, "127.0.0.1:0")
}

func newProxyAt(t *testing.T, server, address string) *proxy {
	t.Helper()
	to, err := url.Parse(server)
	fixture.Must(t, err)
	l, err := net.Listen("tcp", address)
	fixture.Must(t, err)
	p := &proxy{url: "https://" + l.Addr().String(), l: l}
	t.Cleanup(p.close)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			p.connect(from, to.Host)
		}
	}()
	return p
}

// close rejects further connections, like a stopped API server.
func (p *proxy) close() {
	_ = p.l.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// hangUp closes every connection until reconnect, as a tunnel does that has lost its other end.
func (p *proxy) hangUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hangsUp = true
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// connections returns the number of connections so far.
func (p *proxy) connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// admit counts a connection, and reports whether to forward it.
func (p *proxy) admit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted++
	return !p.hangsUp
}

func (p *proxy) connect(from net.Conn, to string) {
	if !p.admit() {
		_ = from.Close()
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		_ = from.Close()
		return
	}
	p.mu.Lock()
	p.conns = append(p.conns, from, server)
	p.mu.Unlock()
	go p.forward(from, server)
	go p.forward(server, from)
}

func (p *proxy) forward(from, to net.Conn) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 && !p.isDisconnected() {
			_, _ = to.Write(buffer[:n])
		}
		if errors.Is(err, io.EOF) && !p.isDisconnected() {
			_ = to.Close()
		}
		if err != nil {
			return
		}
	}
}

func (p *proxy) isDisconnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.disconnected
}

func (p *proxy) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disconnected = true
}

// reconnect restores forwarding, and closes the connections that lost data.
func (p *proxy) reconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disconnected = false
	p.hangsUp = false
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}
