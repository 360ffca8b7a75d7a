package linearizability

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// peers is the network between etcd members, which a test can partition. Each member is reached through a proxy, and
// identifies itself in a header.
type peers struct {
	members []member
	proxies []*httptest.Server

	mu        sync.Mutex
	reachable []context.Context // for each member; ends when the member is partitioned
	cut       []context.CancelFunc
}

// member has the addresses on which an etcd listens.
type member struct{ clients, peers string }

func newPeers(ctx context.Context, n int) (*peers, error) {
	ports, err := cluster.FreePorts(ctx, 2*n)
	if err != nil {
		return nil, err
	}
	p := &peers{reachable: make([]context.Context, n), cut: make([]context.CancelFunc, n)}
	for i := range n {
		address := func(port int) string { return fmt.Sprint("http://127.0.0.1:", port) }
		p.members = append(p.members, member{address(ports[2*i]), address(ports[2*i+1])})
		p.reachable[i], p.cut[i] = context.WithCancel(context.WithoutCancel(ctx)) //nolint:fatcontext // none is within another
		target, err := url.Parse(p.members[i].peers)
		if err != nil {
			return nil, err
		}
		forward := &httputil.ReverseProxy{
			Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(target) },
			FlushInterval: -1,
			ErrorLog:      log.New(io.Discard, "", 0),
		}
		p.proxies = append(p.proxies, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			from := slices.IndexFunc(p.proxies, func(s *httptest.Server) bool { return strings.Contains(r.Header.Get("X-PeerURLs"), s.URL) })
			ctx, cancel := p.linkContext(r.Context(), from, i)
			defer cancel()
			forward.ServeHTTP(w, r.WithContext(ctx))
		})))
	}
	return p, nil
}

// linkContext returns a context that also ends when either member is partitioned.
func (p *peers) linkContext(ctx context.Context, a, b int) (context.Context, context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(p.reachable[b], cancel)
	if a >= 0 {
		context.AfterFunc(p.reachable[a], cancel)
	}
	return ctx, cancel
}

// args returns the flags of member i.
func (p *peers) args(i int) []string {
	var all []string
	for n, proxy := range p.proxies {
		all = append(all, fmt.Sprintf("member%d=%s", n, proxy.URL))
	}
	return []string{
		fmt.Sprint("--name=member", i), "--listen-peer-urls=" + p.members[i].peers, "--initial-advertise-peer-urls=" + p.proxies[i].URL,
		"--initial-cluster=" + strings.Join(all, ","),
	}
}

// member returns etcd member i, with its data below dir. It becomes ready once the other members are running.
func (p *peers) member(ctx context.Context, i int, dir string) (*cluster.Component, error) {
	programs, err := assets.Find(ctx)
	if err != nil {
		return nil, err
	}
	name, clients := fmt.Sprint("etcd-", i), p.members[i].clients
	ready := func(ctx context.Context) error {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{clients}, Context: ctx, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = c.Get(ctx, "health")
		return err
	}
	return cluster.NewComponent(filepath.Join(programs, "etcd"), filepath.Join(dir, "logs", name+".log"), ready, append(p.args(i),
		"--data-dir="+filepath.Join(dir, name), "--listen-client-urls="+clients, "--advertise-client-urls="+clients, "--log-level=warn", "--unsafe-no-fsync")...), nil
}

// partitionFault partitions a member from the other members. Its clients can still reach it.
func (p *peers) partitionFault(class string, i int) fault {
	return fault{class, 10 * time.Second, func(ctx context.Context, lasts time.Duration, _ int) error {
		p.cut[i]()
		faults.Pause(ctx, lasts)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reachable[i], p.cut[i] = context.WithCancel(context.WithoutCancel(ctx)) //nolint:fatcontext // none is within another
		return nil
	}}
}

func (p *peers) close() {
	for i, s := range p.proxies {
		p.cut[i]()
		s.CloseClientConnections()
		s.Close()
	}
}
