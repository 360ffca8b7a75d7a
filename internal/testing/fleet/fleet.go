// Package fleet starts several clusters on this machine: a hub, and members whose locks live there.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// HubName is the name of the hub in the members' locks.
const HubName = "main"

// account is the service account of a member at the hub.
const account = "distlock"

// Options configures Start.
type Options struct {
	// Members lists the clusters other than the hub.
	Members []string
	// Log receives one line per step, and may be nil.
	Log io.Writer
}

// Fleet is a hub and its members. All run on this machine until Stop.
type Fleet struct {
	Hub     *Cluster
	Members []*Cluster
}

// Cluster is one cluster of a fleet, with one replica of the controller.
type Cluster struct {
	*env.Env
	Name       string
	Client     client.WithWatch
	Controller *faults.Replica
	Link       *Link // to the hub; nil for the hub
}

// Start starts a fleet. The hub has a namespace named after each member.
func Start(ctx context.Context, o Options) (*Fleet, error) {
	f := &Fleet{}
	err := f.start(ctx, o)
	if err != nil {
		return nil, errors.Join(err, f.Stop())
	}
	return f, nil
}

func (f *Fleet) start(ctx context.Context, o Options) error {
	all := make([]*Cluster, len(o.Members)+1)
	errs := make([]error, len(all))
	var starting sync.WaitGroup
	for i, name := range append([]string{"hub"}, o.Members...) {
		starting.Go(func() { all[i], errs[i] = start(ctx, o, name) })
	}
	starting.Wait()
	for i, c := range all {
		switch {
		case c == nil:
		case i == 0:
			f.Hub = c
		default:
			f.Members = append(f.Members, c)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, m := range f.Members {
		if err := f.join(ctx, m); err != nil {
			return fmt.Errorf("connecting %s with the hub: %w", m.Name, err)
		}
	}
	for _, c := range all {
		if err := c.run(ctx); err != nil {
			return fmt.Errorf("starting the controller of %s: %w", c.Name, err)
		}
	}
	return nil
}

// start starts a cluster with DistLock, and without its controller.
func start(ctx context.Context, o Options, name string) (*Cluster, error) {
	e, err := env.Start(ctx, env.Pods)
	if err != nil {
		return nil, err
	}
	started := &Cluster{Env: e, Name: name, Client: e.Client()}
	if o.Log != nil {
		_, err = fmt.Fprintf(o.Log, "cluster %s is ready\n", name)
	}
	return started, err
}

// join gives a member access to the hub, as described in docs/locks/multi-cluster.md.
func (f *Fleet) join(ctx context.Context, m *Cluster) error {
	meta := metav1.ObjectMeta{Namespace: m.Name, Name: account}
	for _, o := range []client.Object{
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: m.Name}},
		&corev1.ServiceAccount{ObjectMeta: meta},
		&rbacv1.RoleBinding{
			ObjectMeta: meta,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "distlock-member-role"},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: m.Name, Name: account}},
		},
	} {
		if err := f.Hub.Client.Create(ctx, o); err != nil {
			return err
		}
	}
	return f.Connect(ctx, m)
}

// Connect gives a member a hub kubeconfig with a new address, and disables the old one.
func (f *Fleet) Connect(ctx context.Context, m *Cluster) error {
	direct, err := f.Hub.ServiceAccountKubeconfig(ctx, m.Name, account)
	if err != nil {
		return err
	}
	config, err := clientcmd.LoadFromFile(direct)
	if err != nil {
		return err
	}
	before := m.Link
	for _, c := range config.Clusters {
		if m.Link, err = NewLink(ctx, c.Server); err != nil {
			return err
		}
		c.Server = m.Link.URL()
	}
	if before != nil {
		before.Close()
	}
	if err := os.MkdirAll(m.hubs(), 0o700); err != nil {
		return err
	}
	return clientcmd.WriteToFile(*config, m.Hub(HubName))
}

// Hub returns the path of a kubeconfig for a hub.
func (c *Cluster) Hub(name string) string { return filepath.Join(c.hubs(), name) }

// AddHub adds a kubeconfig for a hub.
func (c *Cluster) AddHub(name, kubeconfig string) error {
	content, err := os.ReadFile(kubeconfig)
	if err != nil {
		return err
	}
	return os.WriteFile(c.Hub(name), content, 0o600)
}

// hubs returns the directory of a member's hub kubeconfigs.
func (c *Cluster) hubs() string { return filepath.Join(c.Dir(), "hubs") }

// run starts the controller.
func (c *Cluster) run(ctx context.Context) (err error) {
	flags := []string{"--hubs=" + c.hubs(), env.WithoutWebhook}
	if c.Controller, err = faults.NewReplica(ctx, c.Cluster, faults.ReplicaOptions{Name: c.Name, Flags: flags}); err != nil {
		return err
	}
	return c.Controller.Start(ctx)
}

// Stop stops a cluster.
func (c *Cluster) Stop() error {
	var err error
	if c.Controller != nil {
		err = c.Controller.Stop()
	}
	if c.Link != nil {
		c.Link.Close()
	}
	return errors.Join(err, c.Env.Stop())
}

// Stop stops all clusters.
func (f *Fleet) Stop() error {
	var errs []error
	for _, c := range append(f.Members, f.Hub) {
		if c != nil {
			errs = append(errs, c.Stop())
		}
	}
	return errors.Join(errs...)
}
