package integration_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
)

// instance is a controller that serves one namespace. It has its own connection, into which a test can inject faults.
type instance struct {
	*network
	mgr        ctrl.Manager
	reconciler *controllers.Reconciler
	metrics    prometheus.Collector
	follower   *instance       // whose metrics are scraped too; see startReplicas
	ctx        context.Context // ends when the process is killed
	stop       context.CancelFunc
	ended      chan struct{} // the manager has, and another replica may lead
	done       chan struct{} // so has the process
}

// settings are the options of an instance.
type settings struct {
	manager func(*ctrl.Options)
	clock   clock.PassiveClock
	others  []string          // namespaces that it serves, too
	hidden  map[string]string // names of objects that no LIST or WATCH shows, by resource
}

func withManager(change func(*ctrl.Options)) func(*settings) {
	return func(s *settings) { s.manager = change }
}

func startController(t *testing.T, ns string, change ...func(*settings)) *instance {
	t.Helper()
	i := newController(t, ns, change...)
	i.start(t)
	awaitResponse(t, ns)
	return i
}

// startReplicas starts two replicas, as DistLock is installed, and returns the leader.
func startReplicas(t *testing.T, ns string, change ...func(*settings)) *instance {
	t.Helper()
	follower, _ := newStandby(t, ns, change...)
	follower.start(t)
	awaitResponse(t, ns)
	leader := newController(t, ns, change...)
	leader.follower = follower
	leader.start(t)
	await(t, leader.mgr.Elected(), "the election")
	// The follower would respond to a claim first. The leader has begun to observe once it shows a new lock.
	first := lockIn(t, ns, "observed", v1alpha1.DistLockSpec{})
	leader.awaitMetric(t, "distlock_holds", 0, `lock="observed"`)
	fixture.Must(t, admin.Delete(t.Context(), first))
	leader.untilNoSeries(t, `lock="observed"`)
	return leader
}

// newController returns an instance without starting it.
func newController(t *testing.T, ns string, change ...func(*settings)) *instance {
	t.Helper()
	i := &instance{network: &network{watching: map[string]*gate{}, open: map[string][]*gatedBody{}}, ended: make(chan struct{}), done: make(chan struct{})}
	cfg := rest.CopyConfig(controllerConfig)
	cfg.Wrap(func(rt http.RoundTripper) http.RoundTripper { i.next = rt; return i.network })
	s := settings{clock: clock.RealClock{}}
	for _, f := range change {
		f(&s)
	}
	i.hidden = s.hidden
	i.reconciler = controllers.New(s.clock)
	i.ctx, i.stop = context.WithCancel(context.WithoutCancel(t.Context()))
	t.Cleanup(i.stop)
	var err error
	i.mgr, err = inprocess.NewManager(i.ctx, cfg, inprocess.Options{Namespaces: append(s.others, ns), Reconciler: i.reconciler, Manager: s.manager})
	fixture.Must(t, err)
	i.metrics = i.reconciler.Metrics()
	return i
}

// start runs the instance until it is killed, or the test ends.
func (i *instance) start(t *testing.T) {
	t.Cleanup(i.kill)
	go func() {
		defer close(i.done)
		defer i.stop()
		if err := i.mgr.Start(i.ctx); err != nil && !i.isCut() {
			t.Errorf("controller: %v", err)
		}
		close(i.ended)
		i.reconciler.WriteRest()
	}()
}

// awaitResponse waits until a controller is serving the namespace. It observes later objects in the order of their
// creation.
func awaitResponse(t *testing.T, ns string) {
	t.Helper()
	asked := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "started-"},
		Spec:       v1alpha1.LockClaimSpec{LockName: "there-is-none"},
	}
	fixture.Must(t, admin.Create(t.Context(), asked))
	fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, asked, v1alpha1.ReasonLockNotFound)))
}

// kill simulates SIGKILL: no further request of the controller reaches the API server. A manager can stop only after
// its caches have synced, so the connection stays open until then.
func (i *instance) kill() {
	if !i.isCut() {
		i.mgr.GetCache().WaitForCacheSync(i.ctx)
	}
	i.cut()
	i.stop()
	<-i.done
}

// network is the connection of one controller to the API server.
type network struct {
	next http.RoundTripper

	mu           sync.Mutex
	disconnected bool
	hooks        []func(*http.Request)
	replies      []func(*http.Request, int)
	watching     map[string]*gate        // by resource
	open         map[string][]*gatedBody // the watches that are open, by resource
	intercept    func(*http.Request) *http.Response
	hidden       map[string]string
}

var errCut = errors.New("the network is cut")

func (n *network) RoundTrip(req *http.Request) (*http.Response, error) {
	n.mu.Lock()
	hooks, instead := n.hooks, n.intercept
	n.mu.Unlock()
	for _, f := range hooks {
		f(req)
	}
	if n.isCut() {
		return nil, errCut
	}
	if instead != nil {
		if resp := instead(req); resp != nil {
			return resp, nil
		}
	}
	resp, err := n.next.RoundTrip(n.withoutHidden(req))
	if err == nil {
		n.onResponse(req, resp.StatusCode)
	}
	if err == nil && n.isCut() {
		return nil, errors.Join(errCut, resp.Body.Close()) // the reply is lost
	}
	if err == nil && req.URL.Query().Get("watch") != "" {
		body := &gatedBody{ReadCloser: resp.Body, gate: n.watchMutex(resourceOf(req))}
		resp.Body = body
		n.mu.Lock()
		n.open[resourceOf(req)] = append(n.open[resourceOf(req)], body)
		n.mu.Unlock()
	}
	return resp, err
}

// resourceOf returns the last part of a request's path.
func resourceOf(req *http.Request) string {
	return req.URL.Path[strings.LastIndex(req.URL.Path, "/")+1:]
}

func (n *network) cut() {
	n.mu.Lock()
	n.disconnected = true
	n.mu.Unlock()
}

func (n *network) isCut() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disconnected
}

// block holds back the first matching request and closes the channel reached. The request is sent when unblock is
// called.
func (n *network) block(match func(*http.Request) bool) (reached <-chan struct{}, unblock func()) {
	at, free := make(chan struct{}), make(chan struct{})
	var first atomic.Bool
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hooks = append(n.hooks, func(req *http.Request) {
		if match(req) && first.CompareAndSwap(false, true) {
			close(at)
			<-free
		}
	})
	return at, sync.OnceFunc(func() { close(free) })
}

func writes(method, part string) func(*http.Request) bool {
	return func(req *http.Request) bool { return req.Method == method && strings.Contains(req.URL.Path, part) }
}

// watchMutex returns the lock for a resource's watches. While a test holds it, no event is delivered.
func (n *network) watchMutex(resource string) *gate {
	n.mu.Lock()
	defer n.mu.Unlock()
	g, ok := n.watching[resource]
	if !ok {
		g = &gate{}
		n.watching[resource] = g
	}
	return g
}

type gate struct{ sync.RWMutex }

type gatedBody struct {
	io.ReadCloser
	gate  *gate
	ended atomic.Bool
}

// end closes the stream as the API server does when a watch times out.
func (b *gatedBody) end() {
	b.ended.Store(true)
	_ = b.Close()
}

func (b *gatedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && b.ended.Load() {
		err = io.EOF
	}
	b.gate.RLock() // an event that arrives waits here until the gate opens
	defer b.gate.RUnlock()
	return n, err
}

// responseCodes returns a channel that receives the status code of the next response to a matching request.
func (n *network) responseCodes(match func(*http.Request) bool) <-chan int {
	c := make(chan int, 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replies = append(n.replies, func(req *http.Request, code int) {
		if match(req) {
			select {
			case c <- code:
			default:
			}
		}
	})
	return c
}

func (n *network) onResponse(req *http.Request, code int) {
	n.mu.Lock()
	replies := n.replies
	n.mu.Unlock()
	for _, f := range replies {
		f(req, code)
	}
}
