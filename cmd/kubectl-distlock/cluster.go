package main

import (
	"context"
	"fmt"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// scheme knows the types of Kubernetes and of DistLock.
var scheme = runtime.NewScheme()

func init() {
	utilruntime.Must(clientgoscheme.AddToScheme(scheme))
	utilruntime.Must(v1alpha1.AddToScheme(scheme))
}

// cluster is the API server and the namespace that the flags name.
type cluster struct {
	*plugin
	client.WithWatch
	config    *rest.Config
	namespace string
}

// connect reads the kubeconfig. It sends no request yet.
func (p *plugin) connect() (*cluster, error) {
	ctrl.SetLogger(logr.Discard()) // the client's log has nothing to tell a user
	config, namespace, err := p.readKubeconfig()
	if err != nil {
		return nil, err
	}
	config.QPS, config.Burst = 50, 100
	config.UserAgent = "kubectl-distlock/" + versionText()
	config.WarningHandler = rest.NewWarningWriter(p.messages, rest.WarningWriterOptions{Deduplicate: true})
	c, err := client.NewWithWatch(config, client.Options{Scheme: scheme, DryRun: ptr.To(p.dryRun == dryRunServer)})
	return &cluster{plugin: p, WithWatch: c, config: config, namespace: namespace}, err
}

func (c *cluster) key(name string) types.NamespacedName {
	return types.NamespacedName{Namespace: c.namespace, Name: name}
}

// in says where to list: in the namespace, or in all of them.
func (c *cluster) in(allNamespaces bool) client.InNamespace {
	if allNamespaces {
		return ""
	}
	return client.InNamespace(c.namespace)
}

// inWords ends a sentence about what in means.
func (c *cluster) inWords(allNamespaces bool) string {
	if allNamespaces {
		return ""
	}
	return fmt.Sprintf(" in namespace %q", c.namespace)
}

// only has a list find the object of this name and no other.
func (c *cluster) only(name string) client.ListOption {
	return &client.ListOptions{Namespace: c.namespace, FieldSelector: fields.OneTermEqualSelector("metadata.name", name)}
}

// lock reads the DistLock that an argument names. It fails with exitNoLock where there is none.
func (c *cluster) lock(ctx context.Context, given string) (*v1alpha1.DistLock, error) {
	name, err := nameOfKind("DistLock", "NAME", given)
	if err != nil {
		return nil, err
	}
	l := &v1alpha1.DistLock{}
	err = c.Get(ctx, c.key(name), l)
	if apierrors.IsNotFound(err) {
		return nil, c.noLock(ctx, name)
	}
	return l, err
}

// lockToTake is like lock, but returns a per-key lock that doesn't exist yet as the controller will create it.
func (c *cluster) lockToTake(ctx context.Context, given string) (*v1alpha1.DistLock, error) {
	name, err := nameOfKind("DistLock", "NAME", given)
	if err != nil {
		return nil, err
	}
	l := &v1alpha1.DistLock{}
	if err := c.Get(ctx, c.key(name), l); !apierrors.IsNotFound(err) {
		return l, err
	}
	if parent := protocol.ParentOf(name); parent != "" && c.Get(ctx, c.key(parent), l) == nil {
		if future := protocol.LockForKey(l, name); future != nil {
			return future, nil
		}
	}
	return nil, c.noLock(ctx, name)
}

func (c *cluster) noLock(ctx context.Context, name string) error {
	if parent := (&v1alpha1.DistLock{}); protocol.ParentOf(name) != "" && c.Get(ctx, c.key(protocol.ParentOf(name)), parent) == nil && !parent.Spec.PerKey {
		return exitWith(exitNoLock, "DistLock %q does not exist in namespace %q. If it is a key, set spec.perKey of DistLock %q", name, c.namespace, parent.Name)
	}
	return exitError{exitNoLock, c.inspector().NotFound(ctx, c.key(name))}
}

func (c *cluster) inspector() inspect.Client { return inspect.Client{Client: c.WithWatch, Warn: c.say} }

// quietInspector is for optional details, whose absence needs no warning.
func (c *cluster) quietInspector() inspect.Client {
	return inspect.Client{Client: c.WithWatch, Warn: func(string, ...any) {}}
}

// locks reads the DistLocks that arguments name. It reports those that it cannot read.
func (c *cluster) locks(ctx context.Context, names []string) (*v1alpha1.DistLockList, error) {
	found := &v1alpha1.DistLockList{}
	return found, forEach(c.plugin, names, func(name string) error {
		l, err := c.lock(ctx, name)
		if err == nil {
			found.Items = append(found.Items, *l)
		}
		return err
	})
}

// changeLock reads a lock and stores the status that change gives it, unless that reports
// that there is nothing to store. After a conflict it does both again (rule: one way to write).
func (c *cluster) changeLock(ctx context.Context, name string, change func(*v1alpha1.DistLock) (bool, error)) error {
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		l, err := c.lock(ctx, name)
		if err != nil {
			return err
		}
		if changed, err := change(l); err != nil || !changed || c.dryRun == dryRunClient {
			return err
		}
		err = c.Status().Update(ctx, l)
		if apierrors.IsInvalid(err) {
			err = protocol.WhyInvalid(l.Status, err)
		}
		return err
	})
}
