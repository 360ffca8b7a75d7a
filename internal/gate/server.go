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
	// certificatesReadEvery is how often the certificates are read again, because another
	// replica may have renewed them. That is well before a new one is served.
	certificatesReadEvery = 10 * time.Minute
	// retryAfter is the pause after a failure.
	retryAfter = time.Second
	// servedAfterStop is how long a server that is told to stop goes on, until the API servers
	// know that it stops.
	servedAfterStop = 3 * time.Second
)

// Server serves the gate on every replica, once the webhook is configured. Until then it only
// waits, so that it never listens on a cluster that needs no webhook.
type Server struct {
	// Client reads and writes the webhook's configuration and its Secret.
	Client kubernetes.Interface
	// Namespace is the controller's.
	Namespace string
	// Address is where to listen. By default it is defaultAddress or, where the
	// configuration names a URL and no Service, that of the URL; "0" serves nothing.
	Address string
	// Terms of the certificates; the zero value is a year.
	Terms Terms

	configured  func(context.Context) (bool, error)
	changed     chan struct{} // the configuration was created or changed
	listening   *http.Server  // nil: not yet
	certificate atomic.Pointer[tls.Certificate]
	problem     atomic.Pointer[error]
}

// NewServer returns a Server to Start where the webhook is configured.
func NewServer(c kubernetes.Interface, namespace, address string) *Server {
	s := &Server{
		Client: c, Namespace: namespace, Address: address, Terms: usual, changed: make(chan struct{}, 1),
		configured: func(context.Context) (bool, error) { return true, nil },
	}
	s.problem.Store(&errNotLooked)
	return s
}

// AddTo adds a Server to a manager, which watches for its configuration. Where there is none,
// the controller may not read the rest.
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
			default: // it will look anyway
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

var errNotLooked = errors.New("the webhook configuration has not been checked yet")

// Start implements manager.Runnable.
func (s *Server) Start(ctx context.Context) error {
	if s.Address == "0" {
		s.problem.Store(nil)
		return nil
	}
	for {
		pause := min(certificatesReadEvery, s.Terms.Trusted/2)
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

// serve brings the certificates up to date, and begins to listen where the webhook is
// configured.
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

// listen begins to serve. It fails for a moment where another replica on the same machine is
// about to end, and still has the address.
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
	<-time.After(servedAfterStop)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), policy.WebhookTimeoutSeconds*time.Second)
	defer cancel()
	return s.listening.Shutdown(ctx)
}

// newHandler answers for each policy under its own path.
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

// handle answers with the changes that the policy makes.
func (e *evaluator) handle(ctx context.Context, request admission.Request) admission.Response {
	changed, err := e.admit(ctx, &request.AdmissionRequest)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, fmt.Errorf("evaluating %s: %w", e.name, err))
	}
	return admission.PatchResponseFromRaw(request.Object.Raw, changed)
}
