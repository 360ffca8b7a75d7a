// Package inspect answers questions about locks, Jobs and CronJobs, and revokes holds, with the permissions of the user.
//
// Each answer is a value, which the subcommands and the web UI only render: an Overview, a Description, an Explanation, a Past
// or a Selection. What could not be read is unknown in an answer. It is never taken for deleted or free.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/pager"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/credentials"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Client inspects a cluster.
type Client struct {
	client.Client
	// Warn receives a message for each part of a result that is left out.
	Warn func(format string, args ...any)
	// Clock is the clock of the API server.
	Clock Clock
	// Cache is nil for a caller that asks once.
	Cache Cache
}

// quiet returns the client without warnings.
func (c Client) quiet() Client {
	c.Warn = func(string, ...any) {}
	return c
}

// Clock returns the API server's time, or the zero time if that is unknown. Nothing is overdue at the zero time.
//
// Each diagnosis uses it, because a local clock that is ahead would make a healthy hold look stuck, and the advice would be
// to end that hold.
type Clock func() time.Time

// Now calls the clock. A nil Clock stands for an API server in this process, as in tests.
func (c Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	return c()
}

// Explain adds the remedy to an error from the API server.
func Explain(err error) error {
	failed, unreachable := errors.AsType[*url.Error](err)
	plugin, lacksCredentials := errors.AsType[*credentials.PluginError](err)
	inDiscovery := unreachable && strings.HasPrefix(err.Error(), "failed to get server groups") // the first request
	switch {
	case inDiscovery && lacksCredentials:
		return plugin
	case inDiscovery:
		return fmt.Errorf("the API server cannot be reached: %w", failed)
	case meta.IsNoMatchError(err):
		return fmt.Errorf("DistLock is not installed in this cluster, or its CRDs are outdated: %w", err)
	case apierrors.IsUnauthorized(err) && !lacksCredentials:
		return errors.New("your credentials have expired or are invalid; sign in again, and then restart kubectl distlock")
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w (see %s for the required permissions)", err, remedy.Manual+"operations/rbac.md")
	}
	return err
}

// IsTransient reports whether a request may succeed on a retry. A write that failed this way may
// have been stored.
func IsTransient(err error) bool {
	outdated := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) // the same request would fail again
	return !retry.Rejected(err) && !outdated && !meta.IsNoMatchError(err)
}

// tolerate turns a Forbidden error into a warning. It ignores ErrNotCurrent, which the Cache reports itself.
func (c Client) tolerate(what string, err error) error {
	if errors.Is(err, ErrNotCurrent) {
		return nil
	}
	if !apierrors.IsForbidden(err) {
		return err
	}
	c.Warn("%s are omitted: %v", what, err)
	return nil
}

// List reads objects page by page, and returns those that match. A nil match keeps all.
func List[T client.Object](ctx context.Context, c client.Reader, kind client.ObjectList, match func(metav1.Object) bool, opts ...client.ListOption) (found []T, err error) {
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		page := kind.DeepCopyObject().(client.ObjectList)
		return page, c.List(ctx, page, append(opts, client.Limit(o.Limit), client.Continue(o.Continue))...)
	})
	err = pages.EachListItemWithAlloc(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		if match == nil || match(o.(T)) {
			found = append(found, o.(T))
		}
		return nil
	})
	return found, err
}

// NamesLock reports whether a Job or CronJob has a lock annotation.
func NamesLock(o metav1.Object) bool { return workload.LockNamedBy(o) != "" }

// NotFound explains that a lock does not exist.
func (c Client) NotFound(ctx context.Context, lock types.NamespacedName) error {
	if apierrors.IsNotFound(c.Get(ctx, types.NamespacedName{Name: lock.Namespace}, &corev1.Namespace{})) {
		return fmt.Errorf("namespace %q does not exist: select another with -n", lock.Namespace)
	}
	ancestors := c.Ancestors(ctx, lock)
	if len(ancestors) > 0 && protocol.LockForKey(ancestors[0], lock.Name) != nil {
		return &NotFoundError{Lock: lock, Remedy: IdleKey}
	}
	var list v1alpha1.DistLockList
	_ = c.List(ctx, &list, client.InNamespace(lock.Namespace), client.Limit(500)) // the suggestion is optional
	existing := slices.Concat(ancestors, diagnosis.Pointers(list.Items))          // the list can be incomplete
	return &NotFoundError{Lock: lock, Remedy: diagnosis.MissingLockRemedy(lock.Name, existing)}
}

// IdleKey is the Remedy of a NotFoundError for a key whose parent exists. Nothing needs to be done.
const IdleKey = "It is a per-key lock, which the controller creates when it is requested, and deletes when it is idle"

// NotFoundError means that a lock does not exist, although its namespace might.
type NotFoundError struct {
	Lock   types.NamespacedName
	Remedy string
}

// Error names the lock, and gives the remedy.
func (e *NotFoundError) Error() string {
	return fmt.Sprintf("DistLock %q does not exist in namespace %q. %s", e.Lock.Name, e.Lock.Namespace, e.Remedy)
}

// Ancestors returns the readable locks whose names precede a dot in a lock's name.
func (c Client) Ancestors(ctx context.Context, lock types.NamespacedName) (found []*v1alpha1.DistLock) {
	for name := protocol.ParentOf(lock.Name); name != ""; name = protocol.ParentOf(name) {
		if l, err := c.lock(ctx, types.NamespacedName{Namespace: lock.Namespace, Name: name}); err == nil {
			found = append(found, l)
		}
	}
	return found
}
