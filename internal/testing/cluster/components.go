package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ServiceAddress is the address of the Service kubernetes, which pods on real nodes call.
const ServiceAddress = "10.96.0.1"

const (
	// serviceRange has ServiceAddress as its first address.
	serviceRange = "10.96.0.0/16"
	// localServiceRange is the Service range of a cluster without real nodes. It is on loopback, so that webhook calls
	// to a Service can't reach another machine.
	localServiceRange = "127.96.0.0/16"
)

// controllers lists the controllers needed without real nodes: those for Jobs, CronJobs, deletion and RBAC.
var controllers = []string{
	"clusterrole-aggregation-controller",
	"cronjob-controller",
	"garbage-collector-controller",
	"job-controller",
	"namespace-controller",
	"pod-garbage-collector-controller",
	"serviceaccount-controller",
	"serviceaccount-token-controller",
	"ttl-after-finished-controller",
}

func (c *Cluster) component(name string, ready func(context.Context) error, args ...[]string) *Component {
	return NewComponent(filepath.Join(c.assets, name), filepath.Join(c.dir, "logs", name+".log"), ready, slices.Concat(args...)...)
}

func (c *Cluster) etcd(name, url string, args ...string) *Component {
	flags := []string{
		"--data-dir=" + filepath.Join(c.dir, name),
		"--listen-client-urls=" + url,
		"--advertise-client-urls=" + url,
		"--listen-peer-urls=http://" + loopback + ":0", // it has no peers
		"--log-level=warn",
	}
	if !c.options.Fsync {
		flags = append(flags, "--unsafe-no-fsync")
	}
	ready := func(ctx context.Context) error { return isHealthy(ctx, url+"/health") }
	part := c.component("etcd", ready, flags, args)
	part.LogFile = filepath.Join(c.dir, "logs", name+".log")
	return part
}

// EtcdURL returns the address of etcd, which requires no credentials.
func (c *Cluster) EtcdURL() string {
	return "http://" + net.JoinHostPort(loopback, strconv.Itoa(c.etcdPort))
}

func (c *Cluster) apiServer(log string, port int, etcd string, ready func(context.Context) error) *Component {
	args := []string{
		"--etcd-servers=" + etcd,
		"--bind-address=" + loopback,
		"--advertise-address=" + ServiceAddress, // a machine without a network has no other address
		fmt.Sprintf("--secure-port=%d", port),
		"--tls-cert-file=" + c.pki.serverCertFile(),
		"--tls-private-key-file=" + c.pki.serverKeyFile(),
		"--client-ca-file=" + c.pki.caFile(),
		"--authorization-mode=Node,RBAC",
		"--enable-admission-plugins=NodeRestriction",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + c.pki.serviceAccountsFile(),
		"--service-account-signing-key-file=" + c.pki.serviceAccountsFile(),
		"--endpoint-reconciler-type=none", // the kubernetes Service is unused
		"--kubelet-preferred-address-types=InternalIP",
	}
	if c.options.Scheduler == "" {
		args = append(args, "--disable-admission-plugins=ServiceAccount", "--service-cluster-ip-range="+localServiceRange)
	} else {
		// There is no kube-proxy, so the API server itself resolves a webhook's Service to its pods.
		args = append(args, "--service-cluster-ip-range="+serviceRange, "--enable-aggregator-routing")
	}
	part := c.component("kube-apiserver", ready, args, c.options.APIServerArgs)
	part.LogFile = filepath.Join(c.dir, "logs", log+".log")
	return part
}

func (c *Cluster) apiServerReady(ctx context.Context) error {
	return c.client.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
}

func (c *Cluster) controllerManager(o Options) (*Component, error) {
	kubeconfig, err := c.UserKubeconfig("system:kube-controller-manager")
	if err != nil {
		return nil, err
	}
	run := strings.Join(controllers, ",")
	if o.TypeChecks {
		run += ",validatingadmissionpolicy-status-controller"
	}
	if o.Scheduler != "" {
		run = "*" // all of them, as by default
	}
	args := []string{
		"--kubeconfig=" + kubeconfig,
		"--controllers=" + run,
		"--use-service-account-credentials",
		"--service-account-private-key-file=" + c.pki.serviceAccountsFile(),
		"--root-ca-file=" + c.pki.caFile(),
		"--leader-elect=false",
		"--secure-port=0",
		"--kube-api-qps=500", "--kube-api-burst=1000", // with the defaults, 20 and 30, hundreds of Jobs would have to wait
	}
	return c.component("kube-controller-manager", c.checkControllers, args, o.ControllerManagerArgs), nil
}

func (c *Cluster) scheduler(o Options) (*Component, error) {
	kubeconfig, err := c.UserKubeconfig("system:kube-scheduler")
	if err != nil {
		return nil, err
	}
	ready := func(context.Context) error { return nil } // pods wait for it instead
	return NewComponent(filepath.Join(o.Scheduler, "kube-scheduler"), filepath.Join(c.dir, "logs", "kube-scheduler.log"), ready,
		"--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0"), nil
}

// checkControllers checks for an object that the controllers create, because they serve no health endpoint.
func (c *Cluster) checkControllers(ctx context.Context) error {
	_, err := c.client.CoreV1().ServiceAccounts(metav1.NamespaceDefault).Get(ctx, "default", metav1.GetOptions{})
	return err
}

func isHealthy(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if err := response.Body.Close(); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}
