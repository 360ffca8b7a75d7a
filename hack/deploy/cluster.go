package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

const (
	namespace  = "distlock-system"
	controller = "distlock-controller-manager"
	// ownLabel selects the objects of an installation.
	ownLabel = "app.kubernetes.io/name=distlock"
)

// cluster is the target of a deployment. Every command names its context, so switching contexts during a build has no effect.
type cluster struct {
	context, server string
	gate            gate
	nodes           []node
}

// metadata is the part of an object's metadata that this program reads.
type metadata struct {
	Name, Namespace     string
	Labels, Annotations map[string]string
}

// node is the part of a Node that this program reads.
type node struct {
	Metadata metadata
	Spec     struct{ ProviderID string }
	Status   struct {
		NodeInfo struct{ Architecture, OperatingSystem string }
	}
}

// resource is the part of a discovered API resource that this program reads.
type resource struct{ Kind string }

// currentCluster reads the kubeconfig and sends no request. It fails without a current context, in which case kubectl
// would try a default address.
func currentCluster(ctx context.Context) (*cluster, error) {
	out, err := output(exec.CommandContext(ctx, "kubectl", "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server} {.current-context}"))
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("kubectl is not in the PATH: install it from https://kubernetes.io/docs/tasks/tools")
	}
	server, name, _ := strings.Cut(out, " ")
	if err != nil || server == "" {
		return nil, errors.Join(errors.New("kubectl has no usable current context: create a cluster, for example with `kind create cluster`, or run `kubectl config use-context NAME`"), err)
	}
	return &cluster{context: name, server: server}, nil
}

// checkServer fails if the context's server has changed since the user confirmed it, which can happen during a long
// build.
func (c *cluster) checkServer(ctx context.Context) error {
	server, err := c.kubectl(ctx, "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}")
	if err == nil && server != c.server {
		return fmt.Errorf("context %q now names %s instead of %s, so nothing was changed: run the command again", c.context, server, c.server)
	}
	return err
}

// inspect reads the server's version, its gate and the nodes.
func (c *cluster) inspect(ctx context.Context) (err error) {
	var version struct{ GitVersion string }
	if err := c.decode(ctx, &version, "get", "--raw=/version", "--request-timeout=30s"); err != nil {
		return fmt.Errorf("cannot reach the cluster of context %q: start it, or select another context: %w", c.context, err)
	}
	var admission struct{ Resources []resource }
	if err := c.decode(ctx, &admission, "get", "--raw=/apis/admissionregistration.k8s.io/v1"); err != nil {
		return err
	}
	if c.gate, err = gateFor(version.GitVersion, admission.Resources); err != nil {
		return err
	}
	fmt.Printf("Kubernetes %s uses %s.\n", version.GitVersion, c.gate.description)
	c.nodes, err = list[node](ctx, c, "nodes")
	return err
}

func (c *cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "kubectl", append([]string{"--context=" + c.context}, args...)...)
}

// kubectl returns the output of a kubectl command.
func (c *cluster) kubectl(ctx context.Context, args ...string) (string, error) {
	return output(c.command(ctx, args...))
}

// deletion returns the arguments of kubectl delete. A kuberc file can make that command interactive, and without an answer it
// would delete nothing and succeed. Turning the file off would also turn off the user's policy on credential plugins.
func deletion(args ...string) []string {
	return append([]string{"delete", "--interactive=false", "--ignore-not-found"}, args...)
}

func (c *cluster) decode(ctx context.Context, into any, args ...string) error {
	out, err := c.kubectl(ctx, args...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

// list returns the items of `kubectl get`.
func list[T any](ctx context.Context, c *cluster, args ...string) ([]T, error) {
	var all struct{ Items []T }
	err := c.decode(ctx, &all, append([]string{"get", "--output=json"}, args...)...)
	return all.Items, err
}

// output runs a command and returns its standard output. An error includes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}

// show runs a command whose output is for the user.
func show(cmd *exec.Cmd) error {
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return nil
}
