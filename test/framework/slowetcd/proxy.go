// Package slowetcd imitates the write latency of a replicated etcd on network disks.
package slowetcd

import (
	"bytes"
	"encoding/binary"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// maxStreams exceeds the concurrent requests of an API server.
const maxStreams = 10_000

// Proxy forwards gRPC requests to etcd, and delays each write by faults.SlowWrite. Like the Raft log, it keeps
// the order of the writes to one key. Reads and watches are not delayed.
type Proxy struct {
	// URL is the proxy's address, on loopback.
	URL string

	server *httptest.Server
	etcd   http.Handler
	random *faults.Rand

	mu     sync.Mutex
	newest map[string]chan struct{} // by key; closed when that write has been answered
}

// Start starts a Proxy for the etcd at this URL. The caller must call Stop.
func Start(etcd string) *Proxy {
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	p := &Proxy{random: faults.NewRand(1, 0), newest: map[string]chan struct{}{}}
	p.etcd = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(etcd, "://")
		},
		Transport:     &http.Transport{Protocols: protocols},
		FlushInterval: -1,
		ErrorLog:      log.New(io.Discard, "", 0), // every canceled watch is an error
	}
	p.server = httptest.NewUnstartedServer(p)
	p.server.Config.Protocols = protocols
	p.server.Config.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: maxStreams}
	p.server.Start()
	p.URL = p.server.URL
	return p
}

// Stop closes the listener and all connections.
func (p *Proxy) Stop() error { return p.server.Config.Close() }

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path.Base(r.URL.Path) {
	case "Txn":
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the caller has left
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		previous, done := p.enqueue(comparedKey(body))
		defer done()
		faults.Pause(r.Context(), faults.SlowWrite(p.random))
		if previous != nil {
			<-previous
		}
	case "Put", "DeleteRange", "LeaseGrant", "LeaseRevoke":
		faults.Pause(r.Context(), faults.SlowWrite(p.random))
	}
	p.etcd.ServeHTTP(w, r)
}

// enqueue adds a write to a key. previous is nil if no other is in flight.
func (p *Proxy) enqueue(key string) (previous <-chan struct{}, done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	answered := make(chan struct{})
	previous = p.newest[key]
	p.newest[key] = answered
	return previous, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		close(answered)
		if p.newest[key] == answered {
			delete(p.newest, key)
		}
	}
}

// comparedKey returns the key on which the transaction in a gRPC message is conditional, or "".
func comparedKey(message []byte) string {
	const header = 1 + 4 // whether it is compressed, and its length
	if len(message) < header || int(binary.BigEndian.Uint32(message[1:])) != len(message)-header {
		return ""
	}
	var txn etcdserverpb.TxnRequest
	if proto.Unmarshal(message[header:], &txn) != nil || len(txn.Compare) == 0 {
		return ""
	}
	return string(txn.Compare[0].Key)
}
