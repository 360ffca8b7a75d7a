package faults

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// linked is a link with a server behind it.
type linked struct {
	*Link
	t        *testing.T
	listener net.Listener
}

func newLinked(t *testing.T) linked {
	t.Helper()
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	link, err := NewLink(t.Context(), listener.Addr().String(), NewRand(1, 1))
	fixture.Must(t, err)
	t.Cleanup(link.Stop)
	return linked{link, t, listener}
}

func (l linked) inject(fault LinkFault) (end context.CancelFunc) {
	ctx, end := context.WithCancel(l.t.Context())
	l.Inject(ctx, fault)
	return end
}

// dial returns both ends of a new connection.
func (l linked) dial() (client, server net.Conn) {
	l.t.Helper()
	client, err := new(net.Dialer).DialContext(l.t.Context(), "tcp", l.Address())
	fixture.Must(l.t, err)
	l.t.Cleanup(func() { _ = client.Close() })
	server, err = l.listener.Accept()
	fixture.Must(l.t, err)
	l.t.Cleanup(func() { _ = server.Close() })
	return client, server
}

func (l linked) send(from net.Conn, text string) {
	l.t.Helper()
	_, err := io.WriteString(from, text)
	fixture.Must(l.t, err)
}

func (l linked) expect(to net.Conn, text string) {
	l.t.Helper()
	fixture.Must(l.t, to.SetReadDeadline(time.Now().Add(fixture.Timeout)))
	got := make([]byte, len(text))
	if _, err := io.ReadFull(to, got); err != nil || string(got) != text {
		l.t.Fatalf("read %q with error %v, want %q", got, err, text)
	}
}

func (l linked) expectError(to net.Conn, within time.Duration, want error) {
	l.t.Helper()
	fixture.Must(l.t, to.SetReadDeadline(time.Now().Add(within)))
	if n, err := to.Read(make([]byte, 1)); !errors.Is(err, want) {
		l.t.Fatalf("read %d bytes with error %v, want %v", n, err, want)
	}
}

func (l linked) expectSilence(to net.Conn) {
	l.t.Helper()
	l.expectError(to, 100*time.Millisecond, os.ErrDeadlineExceeded)
}

func TestLink_LatencyKeepsOrder(t *testing.T) {
	const latency = 50 * time.Millisecond
	l := newLinked(t)
	defer l.inject(LinkFault{Latency: latency, MaxJitter: latency})()
	client, server := l.dial()
	sent := time.Now()
	for _, text := range []string{"1", "2", "3", "4"} {
		l.send(client, text)
		Pause(t.Context(), time.Millisecond)
	}
	fixture.Must(t, client.Close())
	l.expect(server, "1234")
	if took := time.Since(sent); took < latency {
		t.Errorf("the messages arrived after %s, want at least %s", took, latency)
	}
	l.expectError(server, fixture.Timeout, io.EOF)
}

// Messages whose receiver has gone delay neither the other connections nor a new one.
func TestLink_LatencyEndsWithFault(t *testing.T) {
	l := newLinked(t)
	end := l.inject(LinkFault{Latency: time.Hour})
	gone, sender := l.dial()
	for range 50 {
		l.send(sender, "event")
		Pause(t.Context(), time.Millisecond) // so that the link reads each on its own
	}
	fixture.Must(t, gone.Close())
	client, server := l.dial()
	l.send(client, "delayed")
	l.expectSilence(server)

	end()
	l.expect(server, "delayed")
	client, server = l.dial()
	l.send(server, "new")
	l.expect(client, "new")
}

// The request of a client that has died still arrives, even if the link cannot deliver earlier responses to that client.
func TestLink_RequestOutlivesClient(t *testing.T) {
	l := newLinked(t)
	client, server := l.dial()
	end := l.inject(LinkFault{Latency: time.Hour})
	l.send(client, "request")
	l.expectSilence(server)
	fixture.Must(t, client.Close())
	defer l.inject(LinkFault{})() // it leaves the request delayed
	for range 10 {
		_, _ = io.WriteString(server, "event") // it fails if the link has read the request late, and so has delivered it
		Pause(t.Context(), time.Millisecond)
	}
	end()
	l.expect(server, "request")
}

func TestLink_LosesOnlyResponses(t *testing.T) {
	l := newLinked(t)
	client, server := l.dial()
	end := l.inject(LinkFault{LosesResponses: true})
	l.send(server, strings.Repeat("x", 16<<20)) // more than the sockets can buffer, so the link has read some during the fault
	l.send(client, "request")
	l.expect(server, "request")
	l.expectSilence(client)

	end()
	l.expectError(client, fixture.Timeout, io.EOF)
}

func TestLink_LosesRequests(t *testing.T) {
	l := newLinked(t)
	client, server := l.dial()
	defer l.inject(LinkFault{LosesRequests: true})()
	l.send(client, "request")
	l.expectSilence(server)
}

func TestLink_ResetsAtResponse(t *testing.T) {
	l := newLinked(t)
	client, server := l.dial()
	defer l.inject(LinkFault{Resets: true})()
	l.send(client, "request")
	l.expect(server, "request")
	l.send(server, "response")
	l.expectError(client, fixture.Timeout, syscall.ECONNRESET)
}
