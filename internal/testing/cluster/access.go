package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/ptr"
)

// tokenLifetime is the lifetime of service account tokens, which exceeds that of any test.
const tokenLifetime = 24 * time.Hour

// Config returns a copy of the admin's configuration, without a rate limit.
func (c *Cluster) Config() *rest.Config { return rest.CopyConfig(c.config) }

// Kubeconfig returns the path of the admin's kubeconfig.
func (c *Cluster) Kubeconfig() string { return filepath.Join(c.dir, "kubeconfig") }

// KubeconfigIn writes the admin's kubeconfig to a file, with another current namespace.
func (c *Cluster) KubeconfigIn(namespace, path string) error {
	return writeKubeconfig(path, c.config, namespace)
}

// ServiceAccountConfig returns a configuration for an existing service account, which is valid for a day.
func (c *Cluster) ServiceAccountConfig(ctx context.Context, namespace, name string) (*rest.Config, error) {
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: ptr.To(int64(tokenLifetime.Seconds())),
	}}
	token, err := c.client.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, name, request, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("a token of service account %s/%s: %w", namespace, name, err)
	}
	config := rest.AnonymousClientConfig(c.config)
	config.BearerToken = token.Status.Token
	return config, nil
}

// ServiceAccountKubeconfig is like ServiceAccountConfig, but returns the path of a kubeconfig for the account's
// namespace.
func (c *Cluster) ServiceAccountKubeconfig(ctx context.Context, namespace, name string) (string, error) {
	config, err := c.ServiceAccountConfig(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	path := filepath.Join(c.dir, "kubeconfigs", namespace+"_"+name)
	return path, writeKubeconfig(path, config, namespace)
}

// Kubectl runs kubectl as the administrator, and returns its standard output. An error includes its standard error.
// It ignores the user's kuberc file.
func (c *Cluster) Kubectl(ctx context.Context, args ...string) ([]byte, error) {
	return c.kubectl(ctx, nil, args...)
}

func (c *Cluster) kubectl(ctx context.Context, stdin []byte, args ...string) ([]byte, error) {
	flags := []string{"--kubeconfig", c.Kubeconfig(), "--cache-dir", filepath.Join(c.dir, "kubectl-cache")}
	cmd := exec.CommandContext(ctx, filepath.Join(c.assets, "kubectl"), append(flags, args...)...)
	cmd.Env = append(os.Environ(), "KUBERC=off") // the user's preferences are for other clusters
	var stdout, stderr bytes.Buffer
	cmd.Stdin = bytes.NewReader(stdin)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return stdout.Bytes(), fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.Bytes(), nil
}

// UserKubeconfig returns the path of a kubeconfig that acts as a user with a client
// certificate.
func (c *Cluster) UserKubeconfig(user string, groups ...string) (string, error) {
	config, err := c.userConfig(user, groups...)
	if err != nil {
		return "", err
	}
	path := filepath.Join(c.dir, "kubeconfigs", user)
	return path, writeKubeconfig(path, config, "")
}

// userConfig returns a configuration that acts as a user with a client certificate.
func (c *Cluster) userConfig(user string, groups ...string) (*rest.Config, error) {
	certPEM, keyPEM, err := c.pki.client(user, groups...)
	if err != nil {
		return nil, err
	}
	return &rest.Config{
		Host:            c.server(),
		TLSClientConfig: rest.TLSClientConfig{CAData: c.pki.caPEM(), CertData: certPEM, KeyData: keyPEM},
		QPS:             -1,
	}, nil
}

// writeKubeconfig writes config as a kubeconfig that needs no other file.
func writeKubeconfig(path string, config *rest.Config, namespace string) error {
	const name = "distlock-local"
	k := clientcmdapi.NewConfig()
	k.Clusters[name] = &clientcmdapi.Cluster{Server: config.Host, CertificateAuthorityData: config.CAData}
	k.AuthInfos[name] = &clientcmdapi.AuthInfo{
		ClientCertificateData: config.CertData, ClientKeyData: config.KeyData, Token: config.BearerToken,
	}
	k.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name, Namespace: namespace}
	k.CurrentContext = name
	content, err := clientcmd.Write(*k)
	if err != nil {
		return fmt.Errorf("a kubeconfig: %w", err)
	}
	return os.WriteFile(path, content, 0o600)
}
