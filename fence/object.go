package fence

import (
	"context"
	"fmt"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Stamp sets the annotation fence.distlock.dev/token on an object that is about to be written.
// It returns a [*StaleTokenError] if the stored token is greater, and another error if the
// annotation is invalid. On error, the object is unchanged.
//
// Write the object with the resourceVersion that it was read with; the check relies on the
// resulting conflict. Only the policy in config/fence can fence an unconditional patch.
//
// The API server drops annotations from a custom resource's status update. Call [Update] first,
// and write the status with the resulting resourceVersion.
func Stamp(obj metav1.Object, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}
	name := types.NamespacedName{Namespace: obj.GetNamespace(), Name: obj.GetName()}.String()
	annotations := obj.GetAnnotations()
	if stored, ok := annotations[v1alpha1.FenceAnnotation]; ok {
		mark, err := strconv.ParseInt(stored, 10, 64)
		if err != nil || checkToken(mark) != nil {
			return fmt.Errorf("fence: %s: annotation %s: %q is not a fencing token", name, v1alpha1.FenceAnnotation, stored)
		}
		if mark > token {
			return &StaleTokenError{Resource: name, Token: token, Mark: mark}
		}
	}
	if annotations == nil {
		annotations = map[string]string{}
	}
	annotations[v1alpha1.FenceAnnotation] = strconv.FormatInt(token, 10)
	obj.SetAnnotations(annotations)
	return nil
}

// Client reads and writes one kind of object in one namespace. client-go's typed clients
// implement it.
type Client[T metav1.Object] interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (T, error)
	Update(ctx context.Context, obj T, opts metav1.UpdateOptions) (T, error)
}

// Update reads the named object, calls [Stamp] and change, writes the object, and returns the
// result. It retries a few times on conflict, so change can be called more than once, but never
// for a stale token. An error from change is returned unwrapped.
func Update[T metav1.Object](ctx context.Context, c Client[T], name string, token int64, change func(T) error) (T, error) {
	var written T
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		obj, err := c.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := Stamp(obj, token); err != nil {
			return err
		}
		version := obj.GetResourceVersion()
		if err := change(obj); err != nil {
			return err
		}
		// Restore the preconditions, in case change has modified them.
		obj.SetResourceVersion(version)
		if err := Stamp(obj, token); err != nil {
			return err
		}
		obj, err = c.Update(ctx, obj, metav1.UpdateOptions{})
		if err == nil {
			written = obj
		}
		return err
	})
	return written, err
}
