package agent

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// evictAfter is how long a connection can go without a complete request when none is left.
const evictAfter = 250 * time.Millisecond

// connections closes idle connections at the limit, where they would block releases. The zero value is
// ready to use. It is safe for concurrent use.
type connections struct {
	mu        sync.Mutex
	open      int
	idleSince map[net.Conn]time.Time
	evicting  bool
}

type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, conn)
}

// track is the server's ConnState hook.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleSince == nil {
		c.idleSince = map[net.Conn]time.Time{}
	}
	switch state {
	case http.StateNew:
		c.open++
		c.idleSince[conn] = time.Now()
	case http.StateIdle, http.StateActive: // an active request can still be incomplete
		c.idleSince[conn] = time.Now()
	case http.StateClosed, http.StateHijacked:
		c.open--
		delete(c.idleSince, conn)
	}
	if c.open >= maxConnections && !c.evicting {
		c.evicting = true
		go c.evict()
	}
}

// markBusy protects a request's connection until the response is complete.
func (c *connections) markBusy(ctx context.Context) {
	conn, _ := ctx.Value(connectionKey{}).(net.Conn)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.idleSince, conn)
}

func (c *connections) evict() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evicting = c.open >= maxConnections
	if !c.evicting {
		return
	}
	for conn, since := range c.idleSince {
		if time.Since(since) >= evictAfter {
			_ = conn.Close()
		}
	}
	time.AfterFunc(evictAfter, c.evict)
}
