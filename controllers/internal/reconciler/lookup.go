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
var ErrStale = errors.New("the object has changed since it was read")

// staleError is ErrStale with a cause, which may be nil. The cause is not a failure of the reconcile.
type staleError struct{ cause error }

// Error implements error.
func (e staleError) Error() string {
	if e.cause == nil {
		return ErrStale.Error()
	}
	return ErrStale.Error() + ": " + e.cause.Error()
}

// Is matches ErrStale.
func (staleError) Is(target error) bool { return target == ErrStale }

// Unwrap returns the cause.
func (e staleError) Unwrap() error { return e.cause }

// maxCacheLag is how long a read waits for the cache to reflect this process's writes before it uses the API server.
const maxCacheLag = 3 * time.Second

// read reads an object from the cache. If the cache lags by more than maxCacheLag, the rest of the reconcile uses live
// reads. A truncated object is also read live.
func (l *loader) read(ctx context.Context, key types.NamespacedName, o client.Object) error {
	if !l.lagging {
		cached, cancel := context.WithTimeout(ctx, maxCacheLag)
		defer cancel()
		err := l.cache.Get(cached, key, o)
		if err == nil && objects.IsTruncated(o) {
			reflect.ValueOf(o).Elem().SetZero() // decoding merges maps
			defer objects.Trim(o)               // a snapshot can hold hundreds
			return l.live.Get(ctx, key, o)
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		l.lagging = true
	}
	return l.live.Get(ctx, key, o)
}

// find reads a referenced object, and reports whether it exists. After a cache miss it uses a live read. If that finds
// the object, the lock is polled, because the object may not be watched.
func (l *loader) find(ctx context.Context, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	key := types.NamespacedName{Namespace: protocol.NamespaceOf(ref, l.Key.Namespace), Name: ref.Name}
	if !isValidRef(ref, l.Key.Namespace) {
		return false, nil
	}
	err := l.read(ctx, key, o)
	recreated := err == nil && o.GetUID() != ref.UID
	if apierrors.IsNotFound(err) || recreated {
		found, err := findLive(ctx, l.live, l.Key.Namespace, ref, o)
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
func findLive(ctx context.Context, live client.Reader, namespace string, ref *v1alpha1.ObjectRef, o client.Object) (bool, error) {
	namespace = protocol.NamespaceOf(ref, namespace)
	err := live.Get(ctx, types.NamespacedName{Namespace: namespace, Name: ref.Name}, o)
	recreated := err == nil && o.GetUID() != ref.UID
	if apierrors.IsNotFound(err) || recreated {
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
}](ctx context.Context, l *loader, loaded map[types.UID]O, ref *v1alpha1.ObjectRef) (O, error) {
	if o := loaded[ref.UID]; o != nil {
		return o, nil
	}
	o := O(new(T))
	if found, err := l.find(ctx, ref, o); err != nil || !found {
		return nil, err
	}
	loaded[ref.UID] = o
	return o, nil
}

// liveRequester reads a Job or claim from the API server. It returns nil if the object is gone.
func liveRequester(ctx context.Context, live client.Reader, ref *v1alpha1.ObjectRef, namespace string) (objects.Requester, error) {
	requester, object := objects.NewRequester(queue.KindOf(ref))
	if found, err := findLive(ctx, live, namespace, ref, object); !found {
		return nil, err
	}
	return requester, nil
}
