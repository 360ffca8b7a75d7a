package lock

import (
	"cmp"
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/internal/kubeconfig"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/handoff"
	"github.com/distlock-dev/distlock/lock/internal/identity"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/session"
)

// Client acquires locks in one namespace. Its renewals never wait for another request, and its
// releases wait only for other releases and for one earlier write to the same lock. It is safe for concurrent use.
type Client struct {
	config        backend.Config
	sessionParent string
	observers     []func(context.Context, Event)

	backend  *backend.Backend
	sessions lease.Sessions // nil without the Sessions option
	turns    *handoff.Queues
}

// ClientOption configures a [Client].
type ClientOption func(*Client)

// Namespace sets the namespace of the locks. It defaults to the pod's namespace, or to that of
// the current kubeconfig context.
func Namespace(name string) ClientOption { return func(c *Client) { c.config.Namespace = name } }

// Sessions renews all of a Client's holds with one write, for processes that hold hundreds of
// locks. name is a DistLock with spec.perKey, under which the Client gets a session lock. All
// holds in a session are lost together.
//
// An Exclusive hold joins the session at its first renewal if its lease duration matches the session's.
// Holds renew individually if the parent lock is missing or has spec.maxHoldSeconds, the controller
// is unavailable, or the namespace enforces hold ownership. The [Logger] reports why.
func Sessions(name string) ClientOption { return func(c *Client) { c.sessionParent = name } }

// NewClient returns a Client without contacting the API server. A nil config selects the kubeconfig or, if
// there is none, the pod's service account. In a pod whose kubeconfig context sets another namespace than the
// pod's, a nil config requires [Namespace], and otherwise fails with [ErrInvalid]. The caller must call [Client.Close].
func NewClient(config *rest.Config, opts ...ClientOption) (*Client, error) {
	c := &Client{config: backend.Config{REST: config, Identity: identity.Detect(), Now: clock.Now}}
	for _, o := range opts {
		o(c)
	}
	c.config.OnRenewalFailure = c.renewalFailed
	err := c.applyDefaults()
	if err != nil {
		return nil, err
	}
	if c.backend, err = backend.New(c.config); err != nil {
		return nil, err
	}
	c.turns = handoff.New(c.backend)
	if c.sessionParent != "" {
		c.sessions = session.NewManager(c.backend, c.sessionParent)
	}
	return c, nil
}

func (c *Client) applyDefaults() (err error) {
	config := &c.config
	config.Log = cmp.Or(config.Log, discard)
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil)
	if config.REST == nil {
		if config.REST, err = loader.ClientConfig(); err != nil { // falls back to the pod's service account
			return fmt.Errorf("not running in a pod with a service account, and %w", kubeconfig.Explain(loader.ConfigAccess(), err, ""))
		}
		if err := c.checkOneNamespace(loader); err != nil {
			return err
		}
	}
	config.Namespace = cmp.Or(config.Namespace, config.Identity.Namespace)
	if config.Namespace == "" {
		if config.Namespace, _, err = loader.Namespace(); err != nil {
			return fmt.Errorf("cannot determine the namespace; set it with lock.Namespace: %w", err)
		}
	}
	if problems := validation.IsDNS1123Label(config.Namespace); len(problems) > 0 {
		return lockerr.Invalid("lock.Namespace: %q: %s", config.Namespace, problems[0])
	}
	return nil
}

// checkOneNamespace fails if the default namespace is the pod's, while kubectl distlock would use that of the
// kubeconfig's context. A lock name that exists in both would have two holders.
func (c *Client) checkOneNamespace(loader clientcmd.ClientConfig) error {
	ofPod := c.config.Identity.Namespace
	if c.config.Namespace != "" || ofPod == "" {
		return nil
	}
	file, err := loader.RawConfig()
	if err != nil {
		return err
	}
	current := file.Contexts[file.CurrentContext]
	if current == nil || current.Namespace == "" || current.Namespace == ofPod {
		return nil
	}
	return lockerr.Invalid("lock.Namespace: missing: the pod is in namespace %q, but the kubeconfig's context %q sets %q: pass the namespace that the lock's other holders use",
		ofPod, file.CurrentContext, current.Namespace)
}

// Close shuts the Client down. It cancels pending acquisitions and the context of every hold, with
// [ErrClosed]. It keeps renewing until the holders have stopped, and then releases what they have left.
// A callback of Do or Lead has stopped when it returns, so do not call Close from one. The holder of a
// hold from Acquire has stopped when it calls [Hold.Release], or else at the [Hold.ValidUntil] that the
// hold had when Close was called. To shut down without that wait, call Release first.
//
// If ctx ends before a holder has stopped, that hold is left to expire and Close returns an error.
// If ctx is already canceled, as by a signal, Close still waits and releases, but waits no longer than
// the holds are valid at the call. If ctx has no deadline, Close waits ten seconds for an unavailable
// API server. Calling it again retries the failed releases.
func (c *Client) Close(ctx context.Context) error { return c.backend.Close(ctx) }
