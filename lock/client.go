package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/utils/lru"

	"github.com/distlock-dev/distlock/internal/kubeconfig"
)

const (
	// requestPatience is how long to wait for an answer where no lease says how long.
	requestPatience = 10 * time.Second
	// rememberedLocks is how many locks a Client remembers. To forget one costs a read.
	// Requests that are under way still know it.
	rememberedLocks = 4096
)

// Client acquires locks in one namespace. It uses a dedicated connection for renewals, so other
// requests cannot delay them. It is safe for concurrent use.
type Client struct {
	namespace string
	me        identity
	now       func() instant
	config    *rest.Config
	holding   atomic.Pointer[connection] // for the holds
	asking    *connection                // for the rest
	watches   *watches
	seats     seats // for local turns
	sessions  sessions

	open  context.Context //nolint:containedctx // ends when Close begins
	close context.CancelFunc
	life  context.Context //nolint:containedctx // of the goroutines, which Close ends
	end   context.CancelFunc
	work  sync.WaitGroup

	mu    sync.Mutex
	views *lru.Cache // of *view, by the name of the lock
	holds sets.Set[*Hold]
}

// ClientOption configures a [Client].
type ClientOption func(*Client)

// Namespace sets the namespace of the locks. It defaults to the pod's namespace, or to that of
// the current kubeconfig context.
func Namespace(name string) ClientOption { return func(c *Client) { c.namespace = name } }

// NewClient returns a Client without contacting the API server. A nil config selects the pod's
// service account or the kubeconfig. The caller must call [Client.Close].
func NewClient(config *rest.Config, opts ...ClientOption) (*Client, error) {
	c := &Client{me: whoAmI(serviceAccountDir, os.Getenv), now: readClocks, config: config, views: lru.New(rememberedLocks), holds: sets.New[*Hold]()}
	for _, o := range opts {
		o(c)
	}
	if err := c.configure(); err != nil {
		return nil, err
	}
	holding, err := connect(c.config, c.namespace, maxRenewals, c.replace)
	if err != nil {
		return nil, err
	}
	c.holding.Store(holding)
	if c.asking, err = connect(c.config, c.namespace, maxRequests, (*connection).hangUp); err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancel(context.Background())
	c.open, c.close = context.WithCancel(c.life)
	c.watches = newWatches(c.life, c.asking, &c.work, c.me.uid)
	return c, nil
}

// configure finds out which API server and which namespace to use, where nobody said it.
func (c *Client) configure() (err error) {
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil)
	if c.config == nil {
		if c.config, err = loader.ClientConfig(); err != nil { // in a pod it is the pod's
			return fmt.Errorf("this is no pod with a service account, and %w", kubeconfig.Explain(loader.ConfigAccess(), err, ""))
		}
	}
	c.namespace = cmp.Or(c.namespace, c.me.namespace)
	if c.namespace == "" {
		if c.namespace, _, err = loader.Namespace(); err != nil {
			return fmt.Errorf("which namespace? Name it with lock.Namespace: %w", err)
		}
	}
	if bad := validation.IsDNS1123Label(c.namespace); len(bad) > 0 {
		return fmt.Errorf("lock.Namespace: %q: %s", c.namespace, bad[0])
	}
	return nil
}

// Close cancels pending acquisitions, releases the remaining holds within ctx, and closes the
// connections. Stop all work under those holds first: Close does not wait for callbacks. The
// Client cannot be used afterwards.
func (c *Client) Close(ctx context.Context) error {
	c.close()
	c.holding.Load().closed.Store(false) // Close may be called again, to release what is left
	errs := c.releaseAll(ctx)
	quiet := make(chan struct{})
	go func() {
		c.work.Wait()
		close(quiet)
	}()
	select {
	case <-quiet: // those that waited have left, and claims are deleted
	case <-ctx.Done():
		errs = append(errs, ctx.Err())
	}
	c.end()
	<-quiet
	c.asking.close()
	c.holding.Load().close()
	return errors.Join(errs...)
}

func (c *Client) releaseAll(ctx context.Context) []error {
	c.mu.Lock()
	holds := c.holds.UnsortedList()
	c.mu.Unlock()
	errs := make([]error, len(holds)+1)
	heartbeat := c.sessions.heartbeat()
	var releases sync.WaitGroup
	for i, h := range holds {
		if h != heartbeat {
			releases.Go(func() { errs[i] = h.giveUp(ctx) })
		}
	}
	releases.Wait()
	if heartbeat != nil { // after the holds that end with it
		if err := heartbeat.giveUp(ctx); !errors.Is(err, ErrNotHeld) {
			errs[len(holds)] = err
		}
	}
	return errs
}

// replace opens a new connection for holds, in place of one that did not answer in time.
// The old one may be slow and not dead, so it is closed later, when nobody waits for an
// answer over it any more.
func (c *Client) replace(old *connection) {
	if c.holding.Load() != old {
		return
	}
	next, err := connect(c.config, c.namespace, maxRenewals, c.replace)
	if err != nil { // it should not happen: the config is the same as before
		old.hangUp()
		return
	}
	if !c.holding.CompareAndSwap(old, next) {
		return
	}
	stop := context.AfterFunc(c.life, old.close) // Close does not wait for it
	time.AfterFunc(3*requestPatience, func() {   // no try takes longer
		stop()
		old.close()
	})
}

var errClosed = errors.New("the lock.Client is closed")

// begin checks what the caller asks for. After it Close waits until c.work.Done is called.
func (c *Client) begin(name string, opts []Option) (options, error) {
	o, err := optionsOf(opts)
	if err != nil {
		return o, err
	}
	if bad := validation.IsDNS1123Subdomain(name); len(bad) > 0 {
		return o, invalid("name of the lock: %q: %s", name, bad[0])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.Err() != nil {
		return o, errClosed
	}
	c.work.Add(1)
	return o, nil
}

// addHold has Close release a hold. It reports false when Close has begun already.
func (c *Client) addHold(h *Hold) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.Err() != nil {
		return false
	}
	c.holds.Insert(h)
	return true
}

// view returns what is known of a lock.
func (c *Client) view(name string) *view {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.views.Get(name); ok {
		return known.(*view)
	}
	v := newView(c.asking, name, c.now)
	c.views.Add(name, v)
	return v
}
