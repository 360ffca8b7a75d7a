package reconciler

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	clientevents "k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// PollInterval is the delay before a lock that depends on unwatched state is reconciled again.
const PollInterval = 5 * time.Second

// MaxBackoff is the maximum retry delay, and so bounds the recovery from an API server outage.
const MaxBackoff = 10 * time.Second

// Cluster holds the controller's clients and clock.
type Cluster struct {
	// Client reads from a cache that reflects this process's own writes.
	Client client.Client
	// Live reads from the API server.
	Live client.Reader
	// Clock provides wall time for stored timestamps, and monotonic time for durations.
	Clock clock.PassiveClock
	// Events records Kubernetes events.
	Events clientevents.EventRecorder
	// Elected is closed when this replica becomes the leader.
	Elected <-chan struct{}
	// IsBehind reports whether the cache of a kind is catching up after its watch was interrupted. Nil means never.
	IsBehind func(kind runtime.Object) bool
	// Limits is zero outside the simulation.
	Limits protocol.Limits
}

// Leads reports whether this replica is the leader.
func (c *Cluster) Leads() bool {
	select {
	case <-c.Elected:
		return true
	default:
		return false
	}
}

// +kubebuilder:rbac:groups=apiextensions.k8s.io,resources=customresourcedefinitions,resourceNames=distlocks.distlock.dev,verbs=get

// isUninstalled reports whether the DistLock CRD is being deleted. That deletes all locks, which no policy can
// prevent, but must not stop running Jobs. The CRD gets its deletionTimestamp before any lock is deleted.
func isUninstalled(ctx context.Context, live client.Reader) (bool, error) {
	crd, err := readCRD(ctx, live)
	if notfound.IsObject(err) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the CRD of DistLock: %w", err)
	}
	return crd.DeletionTimestamp != nil, nil
}

func readCRD(ctx context.Context, live client.Reader) (*metav1.PartialObjectMetadata, error) {
	crd := &metav1.PartialObjectMetadata{}
	crd.SetGroupVersionKind(schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"})
	return crd, live.Get(ctx, types.NamespacedName{Name: "distlocks." + v1alpha1.GroupVersion.Group}, crd)
}

// clusterID returns a unique name for this cluster: the UID of the DistLock CRD.
func clusterID(ctx context.Context, live client.Reader) (string, error) {
	crd, err := readCRD(ctx, live)
	if err != nil {
		return "", fmt.Errorf("reading the CRD of DistLock: %w", err)
	}
	return string(crd.UID), nil
}
