package inspect

import (
	"context"
	"errors"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// Cache replaces the requests for a snapshot, for a caller that repeats its questions. Its objects must not be changed.
type Cache interface {
	// List returns the objects of a kind in a namespace, or in all if that is empty, sorted by namespace and name. With
	// ErrNotCurrent, it returns those that it has.
	List(ctx context.Context, kind *Kind, namespace string) ([]client.Object, error)
	// Lock returns a lock, or nil if the API server must be asked.
	Lock(key types.NamespacedName) *v1alpha1.DistLock
	// Observe records orphans, and returns for how long the listed objects have shown each.
	Observe(orphans sets.Set[diagnosis.Orphan]) map[diagnosis.Orphan]time.Duration
}

// ErrNotCurrent means that a Cache may lack objects, so that their absence proves nothing.
var ErrNotCurrent = errors.New("they are not up to date")

// Kind selects the objects of one kind for a snapshot.
type Kind struct {
	// Name is a plural, for messages.
	Name  string
	List  client.ObjectList
	Where []client.ListOption
	Match func(metav1.Object) bool
}

// The kinds in a snapshot.
var (
	KindLocks    = &Kind{Name: "DistLocks", List: &v1alpha1.DistLockList{}, Match: matchAll}
	KindClaims   = &Kind{Name: "LockClaims", List: &v1alpha1.LockClaimList{}, Match: matchAll}
	KindJobs     = &Kind{Name: "Jobs", List: &batchv1.JobList{}, Match: belongsInSnapshot}
	KindCronJobs = &Kind{Name: "CronJobs", List: &batchv1.CronJobList{}, Match: NamesLock}
	KindPods     = &Kind{Name: "pods", List: &corev1.PodList{}, Match: matchAll, Where: []client.ListOption{client.HasLabels{v1alpha1.GatedLabel}, NotTerminated}}
)

func matchAll(metav1.Object) bool { return true }

// listKind reads the objects of a kind from the cache, or else from the API server. It keeps those that match.
func listKind[T client.Object](ctx context.Context, c Client, kind *Kind, namespace string, match func(metav1.Object) bool) ([]T, error) {
	if c.Cache == nil {
		both := func(o metav1.Object) bool { return kind.Match(o) && match(o) }
		return List[T](ctx, c, kind.List, both, append(slices.Clone(kind.Where), client.InNamespace(namespace))...)
	}
	cached, err := c.Cache.List(ctx, kind, namespace)
	found := make([]T, 0, len(cached))
	for _, o := range cached {
		if match(o) {
			found = append(found, o.(T))
		}
	}
	return found, err
}

// lock reads a lock from the cache, or else from the API server.
func (c Client) lock(ctx context.Context, key types.NamespacedName) (*v1alpha1.DistLock, error) {
	if c.Cache != nil {
		if l := c.Cache.Lock(key); l != nil {
			return l, nil
		}
	}
	l := &v1alpha1.DistLock{}
	if err := c.Get(ctx, key, l); err != nil {
		return nil, err
	}
	return l, nil
}
