package policy

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The controller can create and delete only per-key locks.
func TestGuardKeys_OnlyPerKeyLocks(t *testing.T) {
	namespace := newNamespace(t)
	parent := newLock(namespace, "orders")
	parent.Spec.PerKey = true
	fixture.Must(t, author.Create(t.Context(), parent))
	owner := metav1.OwnerReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Name: "orders", UID: parent.UID, Controller: new(true)}
	with := func(change func(*metav1.OwnerReference)) []metav1.OwnerReference {
		o := owner
		change(&o)
		return []metav1.OwnerReference{o}
	}
	const refused = "only per-key locks"
	for _, c := range []struct {
		lock, want string
		owners     []metav1.OwnerReference
	}{
		{"orders.4711", "", []metav1.OwnerReference{owner}},
		{"orders.4712", refused, nil},
		{"ledger", refused, nil},
		{"orders2", refused, []metav1.OwnerReference{owner}},
		{"orders.eu.1", refused, []metav1.OwnerReference{owner}},
		{"order.4711", refused, []metav1.OwnerReference{owner}},
		{"orders.4713", refused, with(func(o *metav1.OwnerReference) { o.Controller = nil })},
		{"orders.4714", refused, with(func(o *metav1.OwnerReference) { o.Kind = "LockClaim" })},
		{"orders.4715", refused, with(func(o *metav1.OwnerReference) { o.APIVersion = "example.com/v1" })},
	} {
		t.Run(c.lock, func(t *testing.T) {
			l := newLock(namespace, c.lock)
			l.OwnerReferences, l.Finalizers = c.owners, []string{"example.com/keep"} // from the garbage collector, if its owner is missing
			expect(t, controller.Create(t.Context(), l.DeepCopy(), client.DryRunAll), c.want)
			fixture.Must(t, author.Create(t.Context(), l, fixture.AsImport))
			adopted := l.DeepCopy()
			adopted.OwnerReferences, adopted.Spec.AllowedNamespaces = []metav1.OwnerReference{owner}, []string{"guest"}
			expect(t, controller.Patch(t.Context(), adopted, client.MergeFrom(l), client.DryRunAll), c.want)
			expect(t, controller.Delete(t.Context(), l), c.want)
		})
	}
	expect(t, controller.Delete(t.Context(), parent), refused)
}
