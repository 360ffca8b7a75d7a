package hub

import (
	"context"
	"errors"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/reconnect"
)

// Connection is the transport to a hub's API server.
type Connection struct {
	// Namespace holds this cluster's LockClaims at the hub.
	Namespace string
	// Client reads and writes without a cache.
	Client client.Client
	Watch  WatchFunc
}

// WatchFunc watches this cluster's claims until ctx ends, and returns their cache, indexed by spec.lockName. It calls
// changed for each event, with nil for a claim that does not exist.
type WatchFunc func(ctx context.Context, changed func(before, after *v1alpha1.LockClaim)) (claims client.Reader, synced func() bool, err error)

// load parses a kubeconfig and resolves its relative paths against dir, as kubectl does.
func load(kubeconfig []byte, dir string) (clientcmd.ClientConfig, error) {
	config, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return nil, err
	}
	if err := clientcmd.ResolveConfigPaths(config, dir); err != nil {
		return nil, err
	}
	return clientcmd.NewDefaultClientConfig(*config, &clientcmd.ConfigOverrides{}), nil
}

// dial returns the connection that a kubeconfig in dir describes. It sends no request.
func dial(kubeconfig []byte, dir string) (Connection, error) {
	parsed, err := load(kubeconfig, dir)
	if err != nil {
		return Connection{}, err
	}
	config, err := parsed.ClientConfig()
	if err != nil {
		return Connection{}, err
	}
	config.QPS = -1 // the number of workers and the hub's API Priority and Fairness limit the load
	namespace, _, err := parsed.Namespace()
	if err != nil || namespace == metav1.NamespaceDefault {
		return Connection{}, errors.Join(err, errors.New("its context must name the namespace of this cluster's LockClaims"))
	}
	scheme, mapper := runtime.NewScheme(), resources()
	if err := errors.Join(v1alpha1.AddToScheme(scheme), coordinationv1.AddToScheme(scheme)); err != nil {
		return Connection{}, err
	}
	c := Connection{Namespace: namespace}
	c.Watch = func(ctx context.Context, changed func(before, after *v1alpha1.LockClaim)) (client.Reader, func() bool, error) {
		claims, err := cache.New(config, cache.Options{
			Scheme: scheme, Mapper: mapper, DefaultNamespaces: map[string]cache.Config{namespace: {}}, NewInformer: reconnect.NewInformer,
		})
		if err != nil {
			return nil, nil, err
		}
		synced, err := startInformer(ctx, claims, changed)
		return claims, synced, err
	}
	c.Client, err = client.New(config, client.Options{Scheme: scheme, Mapper: mapper})
	return c, err
}

func startInformer(ctx context.Context, claims cache.Cache, changed func(before, after *v1alpha1.LockClaim)) (synced func() bool, err error) {
	err = claims.IndexField(ctx, &v1alpha1.LockClaim{}, byLock, func(o client.Object) []string { return []string{o.(*v1alpha1.LockClaim).Spec.LockName} })
	if err != nil {
		return nil, err
	}
	informer, err := claims.GetInformer(ctx, &v1alpha1.LockClaim{}, cache.BlockUntilSynced(false))
	if err != nil {
		return nil, err
	}
	if _, err := informer.AddEventHandler(toolscache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { changed(nil, o.(*v1alpha1.LockClaim)) },
		UpdateFunc: func(before, after any) { changed(before.(*v1alpha1.LockClaim), after.(*v1alpha1.LockClaim)) },
		DeleteFunc: func(o any) {
			if gone, ok := o.(toolscache.DeletedFinalStateUnknown); ok {
				o = gone.Obj
			}
			if c, ok := o.(*v1alpha1.LockClaim); ok {
				changed(c, nil)
			}
		},
	}); err != nil {
		return nil, err
	}
	go func() { _ = claims.Start(ctx) }() // returns when ctx ends
	return informer.HasSynced, nil
}

// resources returns a static REST mapper, because discovery would block on an unreachable hub.
func resources() meta.RESTMapper {
	mapper := meta.NewDefaultRESTMapper(nil)
	for kind, resource := range map[schema.GroupVersionKind]string{
		v1alpha1.GroupVersion.WithKind("LockClaim"):         "lockclaims",
		v1alpha1.GroupVersion.WithKind("LockClaimList"):     "lockclaims",
		coordinationv1.SchemeGroupVersion.WithKind("Lease"): "leases",
	} {
		r := kind.GroupVersion().WithResource(resource)
		mapper.AddSpecific(kind, r, r, meta.RESTScopeNamespace)
	}
	return mapper
}
