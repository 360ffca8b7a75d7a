package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Fault rates, as one in N requests or watches.
const (
	requestsPerFault = 25
	watchesPerFault  = 2
	maxLag           = 5 * time.Second
)

// Proxy forwards requests to the API server, and injects server and network faults.
type Proxy struct {
	server         *httptest.Server
	forward        *httputil.ReverseProxy
	transport      http.RoundTripper
	target         *url.URL
	leasesBlocked  atomic.Bool
	faultsDisabled atomic.Bool
	podsShown      atomic.Pointer[chan struct{}] // not nil while pods are hidden

	rand            *Rand
	delayedRequests sync.WaitGroup

	mu     sync.Mutex
	counts map[string]int
}

// NewProxy starts a proxy with faults enabled. Clients use their own tokens.
func NewProxy(config *rest.Config, d *Rand) (*Proxy, error) {
	target, err := url.Parse(config.Host)
	if err != nil {
		return nil, err
	}
	transport, err := rest.TransportFor(rest.AnonymousClientConfig(config)) // the clients' tokens pass through
	if err != nil {
		return nil, err
	}
	p := &Proxy{transport: transport, target: target, rand: d, counts: map[string]int{}}
	p.forward = &httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport:      transport,
		FlushInterval:  -1,
		ModifyResponse: p.disruptWatch,
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	p.server = httptest.NewUnstartedServer(p)
	p.server.Config.ErrorLog = p.forward.ErrorLog
	p.server.EnableHTTP2 = true
	p.server.StartTLS()
	return p, nil
}

// BlockLeaderElection prevents the proxy's clients from becoming the leader.
func (p *Proxy) BlockLeaderElection() { p.leasesBlocked.Store(true) }

// HidePods cuts all connections, and keeps the clients' pod informers from reconnecting until show is called. They then
// have to list again, and so miss every version in between, as after a restart of the API server.
func (p *Proxy) HidePods() (show func()) {
	shown := make(chan struct{})
	p.podsShown.Store(&shown)
	p.CutAll()
	return func() {
		p.podsShown.Store(nil)
		close(shown)
	}
}

// SetFaultsDisabled disables or enables the faults. Delayed requests may still arrive.
func (p *Proxy) SetFaultsDisabled(calm bool) { p.faultsDisabled.Store(calm) }

// AwaitDelayedRequests returns when all late requests have been sent.
func (p *Proxy) AwaitDelayedRequests() { p.delayedRequests.Wait() }

// Stop stops the proxy. It returns when all late requests have been sent.
func (p *Proxy) Stop() {
	p.server.CloseClientConnections()
	p.server.Close()
	p.delayedRequests.Wait()
}

// Address returns the host and port of the proxy.
func (p *Proxy) Address() string { return p.server.Listener.Addr().String() }

// Kubeconfig writes a copy of a kubeconfig with a different server address.
func (p *Proxy) Kubeconfig(direct, copied, address string) error {
	k, err := clientcmd.LoadFromFile(direct)
	if err != nil {
		return err
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.server.Certificate().Raw})
	for _, c := range k.Clusters {
		*c = clientcmdapi.Cluster{Server: "https://" + address, CertificateAuthorityData: ca}
	}
	return clientcmd.WriteToFile(*k, copied)
}

// ServeHTTP forwards a request, or lets it fail.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch shown := p.podsShown.Load(); {
	case shown != nil && r.URL.Path == "/api/v1/pods":
		select {
		case <-*shown:
		case <-r.Context().Done():
		}
		writeError(w, apierrors.NewResourceExpired("injected"))
	case p.leasesBlocked.Load() && r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/leases"):
		writeError(w, apierrors.NewConflict(schema.GroupResource{Resource: "leases"}, "leader", fmt.Errorf("this replica stays a standby")))
	case isWatch(r) || p.faultsDisabled.Load() || !p.rand.OneIn(requestsPerFault):
		p.forward.ServeHTTP(w, r)
	default:
		p.fail(w, r)
	}
}

// fail injects a random fault into a request.
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request) {
	faults := []string{"429", "500", "503", "cut before", "cut after", "late reply", "late request"}
	if r.Method == http.MethodPut {
		faults = append(faults, "409")
	}
	fault := faults[p.rand.IntN(len(faults))]
	p.count(fault)
	switch fault {
	case "409":
		writeError(w, apierrors.NewConflict(schema.GroupResource{Resource: "any"}, "any", fmt.Errorf("injected")))
	case "429":
		w.Header().Set("Retry-After", "1")
		writeError(w, apierrors.NewTooManyRequests("injected", 1))
	case "500":
		writeError(w, apierrors.NewInternalError(fmt.Errorf("injected")))
	case "503":
		writeError(w, apierrors.NewServiceUnavailable("injected"))
	case "cut before":
		Pause(r.Context(), p.rand.Duration(time.Second))
		panic(http.ErrAbortHandler)
	case "cut after":
		_ = p.deferredSend(r)(0)
		panic(http.ErrAbortHandler)
	case "late reply":
		Pause(r.Context(), p.rand.Duration(3*time.Second)) // delay the request
		p.forward.ServeHTTP(w, r)
	case "late request":
		send, delay := p.deferredSend(r), p.rand.Duration(20*time.Second)
		p.delayedRequests.Go(func() { _ = send(delay) })
		writeError(w, apierrors.NewTimeoutError("injected: it is done nevertheless, later", 0))
	}
}

// deferredSend returns a function that sends the request later, even if its client has disconnected.
func (p *Proxy) deferredSend(r *http.Request) func(after time.Duration) error {
	body, err := io.ReadAll(r.Body)
	ctx := context.WithoutCancel(r.Context())
	request := r.Clone(ctx)
	request.URL.Scheme = p.target.Scheme
	request.URL.Host = p.target.Host
	request.Host = ""
	request.RequestURI = ""
	request.Body = io.NopCloser(bytes.NewReader(body))
	return func(after time.Duration) error {
		if err != nil {
			return err
		}
		Pause(ctx, after)
		response, err := p.transport.RoundTrip(request)
		if err != nil {
			return err
		}
		_, _ = io.Copy(io.Discard, response.Body)
		return response.Body.Close()
	}
}

// disruptWatch cuts or delays a watch.
func (p *Proxy) disruptWatch(r *http.Response) error {
	if !isWatch(r.Request) || p.faultsDisabled.Load() || !p.rand.OneIn(watchesPerFault) {
		return nil
	}
	if p.rand.OneIn(2) {
		p.count("watch cut")
		body := r.Body
		timer := time.AfterFunc(5*time.Second+p.rand.Duration(55*time.Second), func() { _ = body.Close() })
		r.Body = endingBody{body, timer}
		return nil
	}
	p.count("watch that lags")
	r.Body = &laggingBody{r.Body, p, r.Request.Context(), time.Now().Add(maxLag)}
	return nil
}

type endingBody struct {
	io.ReadCloser
	timer *time.Timer
}

// Close implements io.Closer.
func (b endingBody) Close() error {
	b.timer.Stop()
	return b.ReadCloser.Close()
}

// laggingBody occasionally delays watch events by several seconds.
type laggingBody struct {
	io.ReadCloser
	proxy *Proxy
	ctx   context.Context //nolint:containedctx // that of the request whose body it is
	next  time.Time
}

func (b *laggingBody) Read(to []byte) (int, error) {
	n, err := b.ReadCloser.Read(to)
	if time.Now().After(b.next) {
		Pause(b.ctx, b.proxy.rand.Duration(maxLag))
		b.next = time.Now().Add(b.proxy.rand.Duration(10 * maxLag))
	}
	return n, err
}

// CutAll breaks every connection.
func (p *Proxy) CutAll() {
	p.count("all connections cut")
	p.server.CloseClientConnections()
}

func isWatch(r *http.Request) bool { return r.URL.Query().Get("watch") != "" }

func writeError(w http.ResponseWriter, err *apierrors.StatusError) {
	status := err.Status()
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status) //nolint:errchkjson // a broken connection is what it is for
}

func (p *Proxy) count(fault string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[fault]++
}

// Injected returns the total number of injected faults, and a summary by kind.
func Injected(proxies ...*Proxy) (sum int, kinds string) {
	counts := map[string]int{}
	for _, p := range proxies {
		p.mu.Lock()
		for fault, n := range p.counts {
			counts[fault] += n
			sum += n
		}
		p.mu.Unlock()
	}
	var parts []string
	for _, fault := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s %d", fault, counts[fault]))
	}
	return sum, strings.Join(parts, ", ")
}
