// Command manager is DistLock's controller.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"time"

	"go.uber.org/zap/zapcore"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/bootstrap"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/gate"
	"github.com/distlock-dev/distlock/internal/kubeconfig"
	"github.com/distlock-dev/distlock/internal/metricsauth"
)

// version is set by the linker in a release build.
var version = ""

type options struct {
	leaderElect   bool
	metricsAddr   string
	metricsSecure bool
	probeAddr     string
	webhookAddr   string
	hubs          string
	maxKeys       int
	keyRetention  time.Duration
	zap           zap.Options
}

func (o options) validate(args []string) error {
	switch {
	case len(args) > 0:
		return fmt.Errorf("unexpected argument %q", args[0])
	case o.maxKeys < 1:
		return fmt.Errorf("--max-keys: %d: must be at least 1", o.maxKeys)
	case o.keyRetention < time.Second:
		return fmt.Errorf("--key-retention: %s: must be at least 1s", o.keyRetention)
	}
	return nil
}

func main() {
	var o options
	flag.BoolVar(&o.leaderElect, "leader-elect", false, "Enable leader election. For fast failover, followers also reconcile locks after a short delay.")
	flag.StringVar(&o.metricsAddr, "metrics-bind-address", "0", "Address to serve metrics on, such as :8443; 0 disables it.")
	flag.BoolVar(&o.metricsSecure, "metrics-secure", true, "Serve metrics over HTTPS, to authenticated and authorized clients only.")
	flag.StringVar(&o.probeAddr, "health-probe-bind-address", ":8081", "Address to serve /healthz and /readyz on; 0 disables it.")
	flag.StringVar(&o.webhookAddr, "webhook-bind-address", "",
		"Address of the webhook, if it is installed (Kubernetes 1.32 to 1.35). Defaults to :9443, or to the URL in the webhook configuration; 0 disables it.")
	flag.StringVar(&o.hubs, "hubs", "/etc/distlock/hubs", "Directory with one kubeconfig per hub cluster, named after the hub.")
	flag.IntVar(&o.maxKeys, "max-keys", controllers.DefaultMaxKeys, "Maximum number of per-key locks in the cluster. One namespace can use 95% of what the others leave.")
	flag.DurationVar(&o.keyRetention, "key-retention", controllers.DefaultKeyRetention, "How long an idle per-key lock is kept. With many keys, idle ones are deleted sooner.")
	showVersion := flag.Bool("version", false, "Print the version and exit.")
	o.zap.StacktraceLevel = zapcore.PanicLevel // --zap-stacktrace-level enables stack traces for errors
	o.zap.BindFlags(flag.CommandLine)
	flag.Lookup("zap-time-encoding").Usage = "Log time format: epoch, millis, nanos, iso8601, rfc3339 (the default) or rfc3339nano." // controller-runtime names the wrong default
	flag.Parse()
	if *showVersion || flag.Arg(0) == "version" {
		fmt.Println(versionString())
		return
	}
	if err := o.validate(flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "manager: %v; see --help\n", err)
		os.Exit(2)
	}
	ctrl.SetLogger(zap.New(zap.UseFlagOptions(&o.zap)))
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(25) // trade some CPU time for a smaller heap
	}
	ctx := ctrl.SetupSignalHandler()
	if err := runWithShutdownTimeout(ctx, func() error { return run(ctx, o) }); err != nil {
		ctrl.Log.Error(err, "manager stopped")
		os.Exit(1)
	}
}

// shutdownTimeout bounds a graceful shutdown. It is shorter than the pod's grace period.
const shutdownTimeout = 5 * time.Second

// runWithShutdownTimeout returns when run does, or shutdownTimeout after ctx ends, because a manager
// whose caches have not synced never stops. Exiting early is as safe as a crash.
func runWithShutdownTimeout(ctx context.Context, run func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(shutdownTimeout):
		ctrl.Log.Info("graceful shutdown timed out; exiting")
		return nil
	}
}

func run(ctx context.Context, o options) error {
	if err := detectSilentServers(); err != nil {
		return err
	}
	config, err := ctrl.GetConfig()
	if err != nil {
		return kubeconfig.Explain(clientcmd.NewDefaultClientConfigLoadingRules(), err, "--kubeconfig")
	}
	config.QPS = -1 // rely on API Priority and Fairness; a client-side limit would delay grants
	c, err := bootstrap.Await(ctx, config, o.probeAddr)
	if ctx.Err() != nil {
		return nil // the replica was told to stop
	}
	if err != nil {
		return err
	}
	r := controllers.New(clock.RealClock{})
	r.HubsDir = o.hubs
	r.MaxKeys = o.maxKeys
	r.KeyRetention = o.keyRetention
	mgr, err := newManager(config, o, c, r.CacheOptions())
	if err != nil {
		return err
	}
	if err := r.SetupWithManager(ctx, mgr); err != nil {
		return err
	}
	if err := metrics.Registry.Register(r.Metrics()); err != nil {
		return err
	}
	policies, err := r.WatchPolicies(ctx, mgr, c.Self)
	if err != nil {
		return err
	}
	webhook, err := gate.AddTo(ctx, mgr, c.Self.Namespace, o.webhookAddr)
	if err != nil {
		return err
	}
	if err := errors.Join(mgr.AddHealthzCheck("ping", healthz.Ping), mgr.AddReadyzCheck("webhook", webhook.Ready),
		mgr.AddReadyzCheck("caches", cachesSynced(mgr)), mgr.AddReadyzCheck("policies", policies.Ready)); err != nil {
		return err
	}
	ctrl.Log.Info("starting", "version", versionString())
	defer r.WriteRest()
	return mgr.Start(ctx)
}

// detectSilentServers makes client-go drop a connection after eight seconds without a response to its pings, instead
// of 45. That is within the time that the leader has to renew its Lease. client-go has no other setting for this.
func detectSilentServers() error {
	for name, seconds := range map[string]string{"HTTP2_READ_IDLE_TIMEOUT_SECONDS": "3", "HTTP2_PING_TIMEOUT_SECONDS": "5"} {
		if os.Getenv(name) != "" {
			continue
		}
		if err := os.Setenv(name, seconds); err != nil {
			return err
		}
	}
	return nil
}

func newManager(config *rest.Config, o options, c bootstrap.Cluster, caches cache.Options) (manager.Manager, error) {
	scheme := runtime.NewScheme()
	utilruntime.Must(clientgoscheme.AddToScheme(scheme))
	utilruntime.Must(v1alpha1.AddToScheme(scheme))
	return ctrl.NewManager(config, ctrl.Options{
		Scheme:                        scheme,
		MapperProvider:                func(*rest.Config, *http.Client) (meta.RESTMapper, error) { return c.Kinds, nil },
		Cache:                         caches,
		Client:                        controllers.ClientOptions(),
		Metrics:                       metricsOptions(o),
		HealthProbeBindAddress:        o.probeAddr,
		LeaderElection:                o.leaderElect,
		LeaderElectionConfig:          withOwnConnection(config),
		LeaderElectionID:              diagnosis.LeaderLease,
		LeaderElectionNamespace:       c.Self.Namespace,
		LeaderElectionReleaseOnCancel: true, // the process exits when the manager does
	})
}

// withOwnConnection isolates leader election from the connection that carries all other requests.
func withOwnConnection(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Dial = (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}).DialContext
	return config
}

func metricsOptions(o options) metricsserver.Options {
	m := metricsserver.Options{BindAddress: o.metricsAddr, SecureServing: o.metricsSecure}
	if o.metricsSecure {
		m.FilterProvider = metricsauth.Filter
		m.TLSOpts = []func(*tls.Config){func(c *tls.Config) { c.NextProtos = []string{"http/1.1"} }}
	}
	return m
}

// cachesSynced reports readiness once the initial lists are complete.
func cachesSynced(mgr manager.Manager) healthz.Checker {
	return func(req *http.Request) error {
		if !mgr.GetCache().WaitForCacheSync(req.Context()) {
			return errors.New("the caches have not synced")
		}
		return nil
	}
}

func versionString() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}
