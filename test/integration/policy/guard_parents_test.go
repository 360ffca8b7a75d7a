package policy

import (
	"encoding/json"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// tryLockPatch dry-runs a merge patch, and checks that a rejection is Forbidden, after which no tool recreates the lock.
func tryLockPatch(t *testing.T, c client.Client, l *v1alpha1.DistLock, patch string) error {
	t.Helper()
	err := c.Patch(t.Context(), l.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch)), client.DryRunAll)
	if err != nil && !apierrors.IsForbidden(err) {
		t.Errorf("%s: %v is not Forbidden", patch, err)
	}
	return err
}

// Only the controller can change the spec of an owned key. A user can change its metadata and status, and can detach it.
func TestGuardParents_OwnedKey(t *testing.T) {
	parent := newLock(newNamespace(t), "orders")
	parent.Spec = v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(3))}
	fixture.Must(t, author.Create(t.Context(), parent))
	key := protocol.LockForKey(parent, "orders.4711")
	fixture.Must(t, controller.Create(t.Context(), key))
	const owned = "orders.4711 is a key of DistLock orders"
	for patch, want := range map[string]string{
		`{"spec": {"capacity": 1}}`:                                        owned,
		`{"spec": {"capacity": null}}`:                                     owned,
		`{"spec": {"minFencingToken": 9}}`:                                 owned,
		`{"spec": {"capacity": 3}}`:                                        "",
		`{"metadata": {"labels": {"team": "billing"}}}`:                    "",
		`{"metadata": {"ownerReferences": null}}`:                          "",
		`{"metadata": {"ownerReferences": null}, "spec": {"capacity": 1}}`: "",
	} {
		expect(t, tryLockPatch(t, author, key, patch), want)
	}
	expect(t, tryLockPatch(t, controller, key, `{"spec": {"capacity": 1}}`), "")
	expect(t, tryLockPatch(t, author, parent, `{"spec": {"capacity": 1}}`), "")
	key.Status.FencingToken = 1_000_000
	expect(t, admin.Status().Update(t.Context(), key), "")
}

// A manifest that sets a key's current values would lose them at the parent's next change, so it is rejected like an edit. A
// manifest can still label a key, or be an export with the key's owner. A key that was applied earlier can be reattached.
func TestGuardParents_ApplyOfInheritedValues(t *testing.T) {
	parent := newLock(newNamespace(t), "orders")
	parent.Spec = v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(1))}
	fixture.Must(t, author.Create(t.Context(), parent))
	for name, apply := range map[string]func(*v1alpha1.DistLock, string) error{
		"client": func(key *v1alpha1.DistLock, manifest string) error {
			patch := fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, corev1.LastAppliedConfigAnnotation, manifest)
			return author.Patch(t.Context(), key, client.RawPatch(types.MergePatchType, []byte(patch)))
		},
		"server": func(key *v1alpha1.DistLock, manifest string) error {
			return author.Patch(t.Context(), key, client.RawPatch(types.ApplyPatchType, []byte(manifest)), client.FieldOwner("gitops"))
		},
	} {
		key := protocol.LockForKey(parent, "orders."+name)
		fixture.Must(t, controller.Create(t.Context(), key))
		owners, err := json.Marshal(key.OwnerReferences)
		fixture.Must(t, err)
		manifest := func(metadata, spec string) string {
			return fmt.Sprintf(`{"apiVersion":"distlock.dev/v1alpha1","kind":"DistLock","metadata":{%s"name":%q},"spec":{%s}}`, metadata, key.Name, spec)
		}
		withSettings := manifest("", `"capacity":1`)
		expect(t, apply(key, withSettings), key.Name+" is a key of DistLock orders")
		expect(t, apply(key, manifest(`"labels":{"team":"billing"},`, "")), "")
		expect(t, apply(key, manifest(`"ownerReferences":`+string(owners)+",", `"capacity":1`)), "")

		fixture.Must(t, author.Patch(t.Context(), key, client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"ownerReferences": null}}`))))
		expect(t, apply(key, withSettings), "")
		expect(t, tryLockPatch(t, author, key, `{"metadata": {"ownerReferences": `+string(owners)+`}}`), "")
	}
}

// A copy of a key's manifest would lose its own settings, so a tool can create it only without the owner, whether or not
// it sends a field manager. The plugin and the controller can create owned keys.
func TestGuardParents_CopiedKey(t *testing.T) {
	parent := newLock(newNamespace(t), "orders")
	parent.Spec = v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(5))}
	fixture.Must(t, author.Create(t.Context(), parent))
	copied := protocol.LockForKey(parent, "orders.fragile")
	copied.Spec.Capacity = new(int32(1))
	copied.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DistLock"))
	manifest, err := json.Marshal(copied)
	fixture.Must(t, err)
	tool := client.FieldOwner("kubectl-create")
	imported := protocol.LockForKey(parent, "orders.imported")
	fixture.Must(t, author.Create(t.Context(), imported, fixture.AsImport))
	imported.Status.FencingToken = 1_000_000
	fixture.Must(t, admin.Status().Update(t.Context(), imported, fixture.AsImport))
	withManagedFields := copied.DeepCopy()
	withManagedFields.ManagedFields = imported.ManagedFields

	for _, err := range []error{
		author.Create(t.Context(), copied.DeepCopy()),
		author.Create(t.Context(), withManagedFields),
		author.Create(t.Context(), copied.DeepCopy(), tool),
		author.Patch(t.Context(), copied.DeepCopy(), client.RawPatch(types.ApplyPatchType, manifest), tool),
	} {
		expect(t, err, "remove metadata.ownerReferences")
		expect(t, err, "kubectl distlock import")
		if !apierrors.IsForbidden(err) {
			t.Errorf("%v is not Forbidden", err)
		}
	}
	expect(t, controller.Create(t.Context(), copied.DeepCopy(), client.DryRunAll, tool), "")
	otherName := copied.DeepCopy()
	otherName.Name = "ledger"
	expect(t, author.Create(t.Context(), otherName, tool), "")
	copied.OwnerReferences = nil
	expect(t, author.Create(t.Context(), copied, tool), "")
}

// A lock that another lock owns, but that does not have the name of a key, is an ordinary lock.
func TestGuardParents_OwnedLockWithOtherName(t *testing.T) {
	parent := newLock(newNamespace(t), "orders")
	parent.Spec.PerKey = true
	fixture.Must(t, author.Create(t.Context(), parent))
	for _, name := range []string{"ledger", "orders.eu.1"} {
		l := protocol.LockForKey(parent, "orders.1")
		l.Name = name
		fixture.Must(t, author.Create(t.Context(), l))
		expect(t, tryLockPatch(t, author, l, `{"spec": {"capacity": 1}}`), "")
	}
}

// A lock becomes a parent only while it is unused. A stored parent with a holder can still be edited.
func TestGuardParents_AddingPerKey(t *testing.T) {
	const addKeys = `{"spec": {"perKey": true}}`
	l := heldLock(t, newNamespace(t), "job/nightly/1")
	holders := l.Status.Holders
	expect(t, tryLockPatch(t, author, l, addKeys), "the lock is in use (holders: 1, waiters: 0)")
	expect(t, tryLockPatch(t, author, l, `{"spec": {"maxHoldSeconds": 60}}`), "")

	l.Status.Holders = nil
	l.Status.Waiting = 2
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	expect(t, tryLockPatch(t, author, l, addKeys), "the lock is in use (holders: 0, waiters: 2)")

	l.Status.Waiting = 0
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	l.Spec.PerKey = true
	expect(t, author.Update(t.Context(), l), "")

	l.Status.FencingToken++
	holders[0].FencingToken = l.Status.FencingToken
	l.Status.Holders = holders
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	expect(t, tryLockPatch(t, author, l, `{"spec": {"maxHoldSeconds": 60}}`), "")
	expect(t, tryLockPatch(t, author, l, `{"spec": {"perKey": null}}`), "")
}
