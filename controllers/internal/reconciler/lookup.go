package reconciler

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ErrStale means that a Job or lock has changed since it was read, or can't be changed yet. The caller must read and
// decide again.
var ErrStale = errors.New("it changed meanwhile")

// maxCacheLag is how long a read waits for the cache to reflect this process's writes before it uses the API server.
const maxCacheLag = 3 * time.Second

// read reads an object from the cache. If the cache lags by more than maxCacheLag, the rest of the reconcile uses live
// reads. A truncated object is also read live.
func (r *Reconciler) read(ctx context.Context, l *load, key types.NamespacedName, o client.Object) error {
	if !l.lagging {
		cached, cancel := context.WithTimeout(ctx, maxCacheLag)
		defer cancel()
		err := r.Cluster.Client.Get(cached, key, o)
		if err == nil && objects.IsTruncated(o) {
			reflect.ValueOf(o).Elem().SetZero() // decoding merges maps
			defer objects.Trim(o)               // a snapshot can hold hundreds
			return r.Cluster.Live.Get(ctx, key, o)
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		l.lagging = true
	}
	return r.Cluster.Live.Get(ctx, key, o)
}

// find reads a referenced object, and reports whether it exists. After a cache miss it uses a live read. If that finds
// the object, the lock is polled, because the object may not be watched.
func (r *Reconciler) find(ctx context.Context, l *load, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	key := types.NamespacedName{Namespace: protocol.NamespaceOf(ref, l.Key.Namespace), Name: ref.Name}
	if !isValidRef(ref, l.Key.Namespace) {
		return false, nil
	}
	err := r.read(ctx, l, key, o)
	if apierrors.IsNotFound(err) || (err == nil && o.GetUID() != ref.UID) {
		found, err := r.findLive(ctx, l.Key.Namespace, ref, o)
		if found {
			l.recheckAfter(PollInterval)
		}
		return found, err
	}
	if err != nil {
		return false, fmt.Errorf("reading %s %s: %w", ref.Kind, key, err)
	}
	return true, nil
}

// isValidRef reports whether a reference is well formed. A lock's status can be written manually.
func isValidRef(ref *v1alpha1.ObjectRef, lockNamespace string) bool {
	return ref.UID != "" && len(validation.IsValidLabelValue(string(ref.UID))) == 0 &&
		len(validation.IsDNS1123Label(protocol.NamespaceOf(ref, lockNamespace))) == 0
}

// findLive reads the referenced object from the API server, and reports whether it exists.
func (r *Reconciler) findLive(ctx context.Context, namespace string, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	namespace = protocol.NamespaceOf(ref, namespace)
	err := r.Cluster.Live.Get(ctx, types.NamespacedName{Namespace: namespace, Name: ref.Name}, o)
	if apierrors.IsNotFound(err) || (err == nil && o.GetUID() != ref.UID) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading %s %s/%s: %w", ref.Kind, namespace, ref.Name, err)
	}
	return true, nil
}

// findOnce is like find, but reuses an object that is already in the snapshot.
func findOnce[T any, O interface {
	*T
	client.Object
}](ctx context.Context, r *Reconciler, l *load, before map[types.UID]O, ref *v1alpha1.ObjectRef) (O, error) {
	if o := before[ref.UID]; o != nil {
		return o, nil
	}
	o := O(new(T))
	if found, err := r.find(ctx, l, ref, o); err != nil || !found {
		return nil, err
	}
	before[ref.UID] = o
	return o, nil
}

// liveRequester reads a Job or claim from the API server. It returns nil if the object is gone.
func (r *Reconciler) liveRequester(ctx context.Context, ref *v1alpha1.ObjectRef, namespace string) (objects.Requester, error) {
	requester, object := objects.NewRequester(queue.KindOf(ref))
	if found, err := r.findLive(ctx, namespace, ref, object); !found {
		return nil, err
	}
	return requester, nil
}
