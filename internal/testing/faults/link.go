package faults

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// messageSize is the most that a link reads at once.
	messageSize = 32 << 10
	// messagesInFlight is how many messages a link delays in each direction of a connection before it stops reading.
	messagesInFlight = 1024
)

// LinkFault describes what a Link does to its traffic.
type LinkFault struct {
	// Each message is delayed by a random time below MaxJitter, in addition to Latency. Messages keep their order.
	Latency, MaxJitter time.Duration
	// A connection that has lost a message stays open and silent in that direction, and is closed when the fault ends.
	LosesRequests, LosesResponses bool
	// Resets makes the link reset each connection instead of delivering its next response.
	Resets bool
}

// activeFault is a LinkFault that lasts until its context ends.
type activeFault struct {
	LinkFault
	ctx context.Context //nolint:containedctx // it is the lifetime of the fault
}

// Link forwards TCP connections, and can delay, lose or reset their traffic. Starting or ending a fault never waits for a
// connection, so a dead peer cannot prolong a fault.
type Link struct {
	listener net.Listener
	server   string
	rand     *Rand
	fault    atomic.Pointer[activeFault]
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// NewLink starts a link to a server's address on a free loopback port. It runs until Stop is called.
func NewLink(ctx context.Context, server string, d *Rand) (*Link, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	l := &Link{listener: listener, server: server, rand: d, stop: stop}
	l.fault.Store(&activeFault{ctx: ctx})
	l.running.Go(func() { l.accept(ctx) })
	return l, nil
}

// Address returns the host and port of the link.
func (l *Link) Address() string { return l.listener.Addr().String() }

// Inject applies a fault to all connections until ctx ends. It returns at once, and replaces any earlier fault.
func (l *Link) Inject(ctx context.Context, fault LinkFault) { l.fault.Store(&activeFault{fault, ctx}) }

// Stop closes all connections, and waits until they have ended.
func (l *Link) Stop() {
	l.stop()
	_ = l.listener.Close()
	l.running.Wait()
}

func (l *Link) accept(ctx context.Context) {
	for {
		client, err := l.listener.Accept()
		if err != nil {
			return
		}
		l.running.Go(func() { l.connect(ctx, client) })
	}
}

// connect forwards one connection, until either side has closed it and its messages have been delivered.
func (l *Link) connect(ctx context.Context, client net.Conn) {
	defer func() { _ = client.Close() }()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", l.server)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	for _, s := range []stream{{from: client, to: server}, {from: server, to: client, hasResponses: true}} {
		inFlight := make(chan message, messagesInFlight)
		l.running.Go(func() { l.receive(ctx, s.from, inFlight) })
		l.running.Go(func() {
			s.deliver(ctx, inFlight)
			disconnect()
		})
	}
	<-ctx.Done()
}

// message is the result of one read, with the fault that was active at that time.
type message struct {
	data  []byte
	fault activeFault
	due   time.Time
}

func (l *Link) receive(ctx context.Context, from io.Reader, inFlight chan<- message) {
	defer close(inFlight)
	buffer := make([]byte, messageSize)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		select {
		case inFlight <- l.newMessage(buffer[:n]):
		case <-ctx.Done():
			return
		}
	}
}

func (l *Link) newMessage(data []byte) message {
	m := message{data: bytes.Clone(data), fault: *l.fault.Load()}
	if m.fault.ctx.Err() != nil {
		m.fault.LinkFault = LinkFault{}
	}
	m.due = time.Now().Add(m.fault.Latency)
	if m.fault.MaxJitter > 0 {
		m.due = m.due.Add(l.rand.Duration(m.fault.MaxJitter))
	}
	return m
}

// stream is one direction of a connection.
type stream struct {
	from, to     net.Conn
	hasResponses bool
}

// deliver writes messages until the connection has to be closed.
func (s stream) deliver(ctx context.Context, inFlight <-chan message) {
	for m := range inFlight {
		switch {
		case s.hasResponses && m.fault.Resets:
			_ = s.to.(*net.TCPConn).SetLinger(0) // closing it then sends RST
			return
		case s.hasResponses && m.fault.LosesResponses, !s.hasResponses && m.fault.LosesRequests:
			m.fault.await(ctx, nil)
			return
		case time.Now().Before(m.due):
			m.fault.await(ctx, time.After(time.Until(m.due)))
		}
		_, _ = s.to.Write(m.data) // if the receiver has gone, the other direction closes the connection after its last message
	}
}

// await waits until the fault or ctx ends, or the timer fires.
func (f activeFault) await(ctx context.Context, timer <-chan time.Time) {
	select {
	case <-f.ctx.Done():
	case <-ctx.Done():
	case <-timer:
	}
}
