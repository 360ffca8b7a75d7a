package chart

// The controller's Deployment gets pods, which run nothing. In place of a kubelet, a test requests a token for one of
// them, and runs the controller as a process with that token.

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func withDeployments(o *cluster.Options) {
	o.ControllerManagerArgs = []string{"--controllers=deployment-controller,replicaset-controller"} // adds to the others
}

// controllerPod is a controller process that has the token of one of the Deployment's pods.
type controllerPod struct {
	*faults.Replica
	token          string
	webhookAddress string
}

// runControllerPod returns once Jobs are gated.
func (s helmCluster) runControllerPod(webhook bool) controllerPod {
	s.t.Helper()
	ctx := s.t.Context()
	pod := fixture.AwaitAny(s.t, s.admin, system, "running", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	token, err := s.Kubectl(ctx, "create", "token", pod.Spec.ServiceAccountName, "-n", system, "--bound-object-kind=Pod", "--bound-object-name="+pod.Name)
	fixture.Must(s.t, err)
	ports, err := cluster.FreePorts(ctx, 1)
	fixture.Must(s.t, err)
	p := controllerPod{token: strings.TrimSpace(string(token)), webhookAddress: fmt.Sprint("127.0.0.1:", ports[0])}
	fixture.Must(s.t, s.AwaitCRDs(ctx))
	fixture.Must(s.t, s.AwaitPolicies(ctx))
	s.awaitTokenStatus(p.token, http.StatusOK)
	p.Replica = faults.StartReplica(s.t, s.Cluster, faults.ReplicaOptions{
		Kubeconfig: s.kubeconfigWith(p.token), Once: true, Flags: []string{"--metrics-secure", "--webhook-bind-address=" + p.webhookAddress},
	})
	if webhook {
		s.routeWebhooks(p)
	}
	return p
}

// kubeconfigWith returns the path of a kubeconfig that has only a token.
func (s helmCluster) kubeconfigWith(token string) string {
	s.t.Helper()
	config, err := clientcmd.LoadFromFile(s.Kubeconfig())
	fixture.Must(s.t, err)
	for _, user := range config.AuthInfos {
		user.ClientCertificateData = nil
		user.ClientKeyData = nil
		user.Token = token
	}
	path := filepath.Join(s.t.TempDir(), "kubeconfig")
	fixture.Must(s.t, clientcmd.WriteToFile(*config, path))
	return path
}

// tokenStatus returns the status with which the API server responds to a token's request for the locks.
func (s helmCluster) tokenStatus(token string) int {
	s.t.Helper()
	config := rest.AnonymousClientConfig(s.Config())
	c, err := rest.HTTPClientFor(config)
	fixture.Must(s.t, err)
	status, _ := get(s.t, c, config.Host+"/apis/distlock.dev/v1alpha1/distlocks", token)
	return status
}

func (s helmCluster) awaitTokenStatus(token string, want int) {
	s.t.Helper()
	fixture.Until(s.t, fmt.Sprint("the API server responds with ", want), func() bool { return s.tokenStatus(token) == want })
}

// scrape returns the status of a request to the metrics endpoint, and the endpoint's certificate.
func (p controllerPod) scrape(t *testing.T, token string) (status int, certificate []byte) {
	t.Helper()
	selfSigned := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	return get(t, &http.Client{Transport: &http.Transport{TLSClientConfig: selfSigned, DisableKeepAlives: true}}, "https://"+p.Metrics+"/metrics", token)
}

func (p controllerPod) awaitScrapeStatus(t *testing.T, token string, want int) {
	t.Helper()
	fixture.Until(t, fmt.Sprint("the metrics endpoint responds with ", want), func() bool {
		status, _ := p.scrape(t, token)
		return status == want
	})
}

func (p controllerPod) metricsCertificate(t *testing.T) (certificate []byte) {
	t.Helper()
	fixture.Until(t, "the metrics are served", func() bool {
		_, certificate = p.scrape(t, p.token)
		return certificate != nil
	})
	return certificate
}

// get returns the status of an HTTPS request and the server's certificate, or zero values if there is no response.
func get(t *testing.T, c *http.Client, url, token string) (status int, certificate []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	fixture.Must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := c.Do(request)
	if err != nil {
		return 0, nil
	}
	fixture.Must(t, response.Body.Close())
	return response.StatusCode, response.TLS.PeerCertificates[0].Raw
}
