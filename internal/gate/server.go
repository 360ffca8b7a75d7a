package gate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/client-go/kubernetes"
	toolscache "k8s.io/client-go/tools/cache"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/distlock-dev/distlock/config/policy"
)

const (
	defaultAddress = ":9443"
	// rereadInterval is how often the certificates are reread, because another replica may have renewed them. It is
	// much shorter than Terms.Trusted.
	rereadInterval = 10 * time.Minute
	// retryAfter is the delay after a failure.
	retryAfter = time.Second
	// drainTime is how long a terminating server keeps serving, until the API servers have removed its endpoint.
	drainTime = 3 * time.Second
)

// Server serves the gate on every replica, once the webhook is configured. It never listens on a cluster that needs no
// webhook.
type Server struct {
	// Client reads and writes the webhook's configuration and its Secret.
	Client kubernetes.Interface
	// Namespace is the controller's namespace.
	Namespace string
	// Address is the listen address. It defaults to that of the configuration's URL or, with a Service, to defaultAddress.
	// "0" disables the server.
	Address string
	// Terms of the certificates; the zero value is a year.
	Terms Terms

	configured  func(context.Context) (bool, error)
	changed     chan struct{} // the configuration was created or changed
	listening   *http.Server  // nil until it listens
	certificate atomic.Pointer[tls.Certificate]
	problem     atomic.Pointer[error]
}

// NewServer returns a Server that has not started.
func NewServer(c kubernetes.Interface, namespace, address string) *Server {
	s := &Server{
		Client: c, Namespace: namespace, Address: address, Terms: defaultTerms, changed: make(chan struct{}, 1),
		configured: func(context.Context) (bool, error) { return true, nil },
	}
	s.problem.Store(&errNotChecked)
	return s
}

// AddTo adds a Server to a manager, and watches the webhook's configuration. Without a configuration, the controller
// has no permission to read the Secret.
func AddTo(ctx context.Context, mgr ctrl.Manager, namespace, address string) (*Server, error) {
	c, err := kubernetes.NewForConfigAndClient(mgr.GetConfig(), mgr.GetHTTPClient())
	if err != nil {
		return nil, err
	}
	s := NewServer(c, namespace, address)
	informer, err := mgr.GetCache().GetInformer(ctx, &admissionregistrationv1.MutatingWebhookConfiguration{}, cache.BlockUntilSynced(false))
	if err != nil {
		return nil, fmt.Errorf("watching the webhook's configuration: %w", err)
	}
	s.configured = func(ctx context.Context) (bool, error) {
		err := mgr.GetCache().Get(ctx, client.ObjectKey{Name: policy.WebhookName}, &admissionregistrationv1.MutatingWebhookConfiguration{})
		return err == nil, client.IgnoreNotFound(err)
	}
	changed := func(o any) {
		if c, ok := o.(*admissionregistrationv1.MutatingWebhookConfiguration); ok && c.Name == policy.WebhookName {
			select {
			case s.changed <- struct{}{}:
			default: // a check is already pending
			}
		}
	}
	if _, err := informer.AddEventHandler(toolscache.ResourceEventHandlerFuncs{
		AddFunc: changed, UpdateFunc: func(_, o any) { changed(o) },
	}); err != nil {
		return nil, err
	}
	return s, mgr.Add(s)
}

// NeedLeaderElection implements manager.LeaderElectionRunnable: every replica serves.
func (s *Server) NeedLeaderElection() bool { return false }

// Ready is a healthz.Checker. It fails while the webhook is configured and not served here.
func (s *Server) Ready(*http.Request) error {
	if problem := s.problem.Load(); problem != nil {
		return *problem
	}
	return nil
}

var errNotChecked = errors.New("the webhook configuration has not been checked yet")

// Start implements manager.Runnable.
func (s *Server) Start(ctx context.Context) error {
	if s.Address == "0" {
		s.problem.Store(nil)
		return nil
	}
	for {
		pause := min(rereadInterval, s.Terms.Trusted/2)
		if err := s.serve(ctx); err != nil && ctx.Err() == nil {
			ctrl.LoggerFrom(ctx).WithName("gate").Error(err, "Failed to serve the webhook; annotated Jobs and CronJobs may be rejected")
			s.problem.Store(&err)
			pause = retryAfter
		} else {
			s.problem.Store(nil)
		}
		select {
		case <-ctx.Done():
			return s.stop(ctx)
		case <-s.changed:
		case <-time.After(pause):
		}
	}
}

// serve updates the certificates, and starts listening if the webhook is configured.
func (s *Server) serve(ctx context.Context) error {
	if configured, err := s.configured(ctx); err != nil || !configured {
		return err
	}
	certificate, address, err := s.certify(ctx)
	if err != nil || certificate == nil {
		return err
	}
	s.certificate.Store(certificate)
	if s.listening != nil {
		return nil
	}
	return s.listen(ctx, cmp.Or(s.Address, address, defaultAddress))
}

// listen starts serving. It fails while a terminating replica on the same machine still has the address.
func (s *Server) listen(ctx context.Context, address string) error {
	handler, err := newHandler(s.Namespace)
	if err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	s.listening = &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: policy.WebhookTimeoutSeconds * time.Second,
		ReadTimeout:       policy.WebhookTimeoutSeconds * time.Second,
		IdleTimeout:       90 * time.Second,
		TLSConfig: &tls.Config{
			MinVersion:     tls.VersionTLS12,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.certificate.Load(), nil },
		},
	}
	go func() { _ = s.listening.ServeTLS(listener, "", "") }() // ends with stop
	ctrl.LoggerFrom(ctx).WithName("gate").Info("Serving the webhook", "address", listener.Addr().String())
	return nil
}

func (s *Server) stop(ctx context.Context) error {
	if s.listening == nil {
		return nil
	}
	<-time.After(drainTime)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), policy.WebhookTimeoutSeconds*time.Second)
	defer cancel()
	return s.listening.Shutdown(ctx)
}

// newHandler serves each policy under its own path.
func newHandler(namespace string) (http.Handler, error) {
	policies, err := policy.Mutating(namespace)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	for _, p := range policies {
		e, err := compile(p)
		if err != nil {
			return nil, err
		}
		webhook, err := admission.StandaloneWebhook(&admission.Webhook{Handler: admission.HandlerFunc(e.handle)},
			admission.StandaloneOptions{MetricsPath: policy.WebhookPath(p.Name)})
		if err != nil {
			return nil, err
		}
		mux.Handle(policy.WebhookPath(p.Name), webhook)
	}
	return mux, nil
}

// handle responds with the policy's patch.
func (e *evaluator) handle(ctx context.Context, request admission.Request) admission.Response {
	changed, err := e.admit(ctx, &request.AdmissionRequest)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, fmt.Errorf("evaluating %s: %w", e.name, err))
	}
	return admission.PatchResponseFromRaw(request.Object.Raw, changed)
}
