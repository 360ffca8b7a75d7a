package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui/backend"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// bufferingProxy forwards requests as the administrator, and holds back everything that a watch delivers.
type bufferingProxy struct {
	*httptest.Server
	watched chan struct{} // closed by the first watch
}

// newBufferingProxy starts a proxy. If sendsHeader is false, it also holds back the header of a watch's response.
func newBufferingProxy(t *testing.T, sendsHeader bool) *bufferingProxy {
	t.Helper()
	server, err := url.Parse(testEnv.Config().Host)
	fixture.Must(t, err)
	forward := httputil.NewSingleHostReverseProxy(server)
	forward.Transport, err = rest.TransportFor(testEnv.Config())
	fixture.Must(t, err)
	p := &bufferingProxy{watched: make(chan struct{})}
	noteWatch := sync.OnceFunc(func() { close(p.watched) })
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("watch") != "true" {
			forward.ServeHTTP(w, r)
			return
		}
		if sendsHeader {
			w.Header().Set("Content-Type", "application/json")
			w.(http.Flusher).Flush()
		}
		noteWatch()
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(p.Close)
	return p
}

// kubeconfig returns the path of a kubeconfig for the proxy.
func (p *bufferingProxy) kubeconfig(t *testing.T, user *clientcmdapi.AuthInfo) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	fixture.Must(t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"proxy": {Server: p.URL, InsecureSkipTLSVerify: true}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"proxy": user},
		Contexts:       map[string]*clientcmdapi.Context{"proxy": {Cluster: "proxy", AuthInfo: "proxy"}},
		CurrentContext: "proxy",
	}, path))
	return path
}

// A subcommand notices what it is waiting for, although its watch delivers nothing.
func TestBufferingProxy_SubcommandsPoll(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		command     string
		sendsHeader bool
		want        string
	}{
		"acquire":                {command: "acquire ledger --wait=40s", sendsHeader: true, want: "export DISTLOCK_NAME=ledger"},
		"acquire with no header": {command: "acquire ledger --wait=40s", want: "export DISTLOCK_NAME=ledger"},
		"wait":                   {command: "wait ledger --done=schema-42 --timeout=40s", sendsHeader: true, want: "schema-42 has succeeded"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := ledgerWithRemember(t)
			holder := claimOn(t, ns, "first", "ledger")
			l := untilHeld(t, ns)
			proxy := newBufferingProxy(t, tc.sendsHeader)
			args := append(strings.Fields(tc.command), "--kubeconfig", proxy.kubeconfig(t, &clientcmdapi.AuthInfo{Token: "any"}))
			ended := make(chan result, 1)
			go func() { ended <- distlockUntil(t.Context(), ns, args...) }()
			select {
			case <-proxy.watched:
			case r := <-ended:
				t.Fatalf("ended before it watched: %+v", r)
			}
			fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"status": {"done": ["schema-42"]}}`))))
			fixture.Must(t, admin.Delete(t.Context(), holder))
			(<-ended).expectExit(t, 0, tc.want)
		})
	}
}

// The web UI shows the existing locks without a bookmark, or any other event of a watch.
func TestBufferingProxy_UIBeginsWithList(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	config := &rest.Config{Host: newBufferingProxy(t, true).URL, TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
	c, err := client.NewWithWatch(config, client.Options{Scheme: cli.Scheme})
	fixture.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b := backend.New(ctx, c, nil, "", ns)
	fixture.Until(t, "the view has the lock", func() bool { return len(b.View(ui.Query{}).Locks) == 1 })
}
