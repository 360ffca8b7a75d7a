package gather

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// gatherMissingLock is for a lock that does not exist. If Jobs or claims name it, there is
// still something to decide: they wait, and a Job that runs all the same is suspended.
func (r *Reader) gatherMissingLock(ctx context.Context, g *Facts) error {
	if !r.IsWanted(g.Key) {
		return nil
	}
	g.Lock = &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: g.Key.Namespace, Name: g.Key.Name}}
	g.State.Missing = true
	g.Remedy = diagnosis.MissingLockRemedy(g.Key.Name, nil)
	if r.Contenders.AnyFrom(g.Key, func(string) bool { return true }) {
		if err := r.findParent(ctx, g); err != nil || g.Make != nil { // creating a key fails during an uninstall
			return err
		}
	}
	uninstalled, err := r.IsUninstalled(ctx)
	if uninstalled {
		g.Lock, g.State.Missing = nil, false
	}
	return err
}

// MissingLockWaiters returns the number of waiters if the lock does not exist, and zero otherwise.
func (g *Facts) MissingLockWaiters(e protocol.Effects) int {
	if !g.State.Missing {
		return 0
	}
	return len(e.Waiting) + len(e.MultiLockBlocked) + g.Observed.MoreWaiting
}

// IsWanted reports whether a Job or claim names a lock, and still matters to it.
func (r *Reader) IsWanted(lock types.NamespacedName) bool {
	_, waiting := r.Contenders.Position(lock, "")
	return waiting > 0 || len(r.Contenders.MultiLockWaiters(lock, 1)) > 0 || len(r.Contenders.NeedingCheck(lock)) > 0
}

// findParent finds out whether the missing lock is one for a key, and has to be made. It reads
// at the API server, as protocol.LockForKey asks for.
func (r *Reader) findParent(ctx context.Context, g *Facts) error {
	name := protocol.ParentOf(g.Key.Name)
	if name == "" {
		return r.suggestLock(ctx, g)
	}
	parent := &v1alpha1.DistLock{}
	err := r.Live.Get(ctx, types.NamespacedName{Namespace: g.Key.Namespace, Name: name}, parent)
	if apierrors.IsNotFound(err) {
		err := r.suggestLock(ctx, g)
		if protocol.ParentOf(name) != "" {
			g.Remedy += ". If this is a per-key lock, its key can't contain a dot"
		}
		return err
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s/%s: %w", g.Key.Namespace, name, err)
	}
	allowed := func(namespace string) bool { return protocol.Allows(parent.Spec, g.Key.Namespace, namespace) }
	if !r.Contenders.AnyFrom(g.Key, allowed) {
		return nil
	}
	if g.Make = protocol.LockForKey(parent, g.Key.Name); g.Make == nil {
		g.Remedy += ", or set spec.perKey of DistLock " + name
	}
	return nil
}

// ordinaryLocks is the only value of OrdinaryIndex.
const ordinaryLocks = "true"

// OrdinaryIndex indexes the cached locks that are not per-key locks, of which there can be many more.
const OrdinaryIndex = "distlock-ordinary"

// IsOrdinary is the function of OrdinaryIndex.
func IsOrdinary(o client.Object) []string {
	if protocol.MadeFor(o.(*v1alpha1.DistLock)) != nil {
		return nil
	}
	return []string{ordinaryLocks}
}

// suggestLock sets the remedy for a misspelled name. Only the lock's own namespace ever sees it.
func (r *Reader) suggestLock(ctx context.Context, g *Facts) error {
	var list v1alpha1.DistLockList
	if err := r.Client.List(ctx, &list, client.InNamespace(g.Key.Namespace), client.MatchingFields{OrdinaryIndex: ordinaryLocks},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return fmt.Errorf("listing the DistLocks in namespace %s: %w", g.Key.Namespace, err)
	}
	g.Remedy = diagnosis.MissingLockRemedy(g.Key.Name, diagnosis.Pointers(list.Items))
	return nil
}

// +kubebuilder:rbac:groups=apiextensions.k8s.io,resources=customresourcedefinitions,resourceNames=distlocks.distlock.dev,verbs=get

// IsUninstalled reports whether all locks are gone because the CRD of DistLock was deleted.
// Deleting the CRD deletes the locks, too, and no policy can prevent that. Whoever does it
// doesn't mean to stop the Jobs that run. The CRD gets its deletionTimestamp before the
// locks go. So if a lock is missing for this reason, the CRD shows it.
func (r *Reader) IsUninstalled(ctx context.Context) (bool, error) {
	crd, err := r.crd(ctx)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the CRD of DistLock: %w", err)
	}
	return crd.DeletionTimestamp != nil, nil
}

func (r *Reader) crd(ctx context.Context) (*metav1.PartialObjectMetadata, error) {
	crd := &metav1.PartialObjectMetadata{}
	crd.SetGroupVersionKind(schema.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"})
	return crd, r.Live.Get(ctx, types.NamespacedName{Name: "distlocks." + v1alpha1.GroupVersion.Group}, crd)
}

// Identity returns a name for this cluster that no other one has: the uid of DistLock's CRD.
func (r *Reader) Identity(ctx context.Context) (string, error) {
	crd, err := r.crd(ctx)
	if err != nil {
		return "", fmt.Errorf("reading the CRD of DistLock: %w", err)
	}
	return string(crd.UID), nil
}
