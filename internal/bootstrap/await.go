// Package bootstrap has the first requests of a controller replica, which it repeats until the API server is available.
package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/retry"
)

// rejectionTimeout is how long a starting replica tolerates denials and missing CRDs. Both are normal while an API
// server starts, and while the manifests are being applied.
const rejectionTimeout = 30 * time.Second

// Cluster is what a replica must learn from the API server before it can set up its manager.
type Cluster struct {
	// Self is the replica's pod, or else its service account.
	Self *corev1.ObjectReference
	// Kinds is already loaded, so that the setup of the manager sends no request.
	Kinds meta.RESTMapper
}

// Await waits for the API server, and serves the probes meanwhile. If the replica exited instead, the kubelet's
// backoff would keep it down for minutes after an outage. It fails if the credentials are unusable or belong to another
// account, and after 30 seconds of denials or missing CRDs.
func Await(ctx context.Context, config *rest.Config, probeAddr string) (Cluster, error) {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return Cluster{}, err
	}
	api, err := kubernetes.NewForConfigAndClient(config, client)
	if err != nil {
		return Cluster{}, err
	}
	var c Cluster
	if c.Kinds, err = apiutil.NewDynamicRESTMapper(config, client); err != nil {
		return Cluster{}, err
	}
	stop, err := serveProbes(ctx, probeAddr)
	if err != nil {
		return Cluster{}, err
	}
	defer stop()
	err = persist(ctx, func(ctx context.Context) (err error) {
		if c.Self, err = identity(ctx, api); err != nil {
			return err
		}
		return findCRDs(c.Kinds)
	})
	return c, err
}

// findCRDs fails unless the API server serves the kinds without which the controller can't work.
func findCRDs(kinds meta.RESTMapper) error {
	for _, kind := range []string{"DistLock", "LockClaim"} {
		_, err := kinds.RESTMapping(v1alpha1.GroupVersion.WithKind(kind).GroupKind(), v1alpha1.GroupVersion.Version)
		if meta.IsNoMatchError(err) {
			return fmt.Errorf("the CRD of %s is not installed; apply config/crd: %w", kind, err)
		}
		if err != nil {
			return fmt.Errorf("looking up the CRD of %s: %w", kind, err)
		}
	}
	return nil
}

// persist calls try until it succeeds, ctx ends, or the API server has rejected it for rejectionTimeout.
func persist(ctx context.Context, try func(context.Context) error) error {
	var rejectedSince time.Time
	for loop := retry.NewLoop(); ; {
		attempt, cancel := context.WithTimeout(ctx, retry.RequestTimeout)
		err := try(attempt)
		cancel()
		rejected := retry.Rejected(err) || meta.IsNoMatchError(err)
		switch {
		case err == nil, ctx.Err() != nil, errors.Is(err, errWrongAccount):
			return err
		case !rejected:
			rejectedSince = time.Time{}
		case rejectedSince.IsZero():
			rejectedSince = time.Now()
		case time.Since(rejectedSince) > rejectionTimeout:
			return err
		}
		ctrl.Log.Error(err, "waiting for the API server")
		retry.Sleep(ctx, loop.Delay(err))
	}
}
