package diagnosis

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Only a key without an owner gets a warning, and only for the settings that decide who shares it.
func TestDetachedKeyWarnings_Settings(t *testing.T) {
	type spec = v1alpha1.DistLockSpec
	hub := &v1alpha1.Hub{Name: "main"}
	for name, c := range map[string]struct {
		parent, key spec
		isOwned     bool
		want        string
	}{
		"left behind by a move":  {parent: spec{PerKey: true, Hub: hub}, want: "spec.hub is unset instead of main"},
		"removed namespace":      {parent: spec{PerKey: true}, key: spec{AllowedNamespaces: []string{"a"}}, want: "spec.allowedNamespaces is [a] instead of []"},
		"same hub":               {parent: spec{PerKey: true, Hub: hub}, key: spec{Hub: hub}},
		"namespaces in an order": {parent: spec{PerKey: true, AllowedNamespaces: []string{"a", "b"}}, key: spec{AllowedNamespaces: []string{"b", "a"}}},
		"own capacity":           {parent: spec{PerKey: true}, key: spec{Capacity: new(int32(2))}},
		"owned, and behind":      {parent: spec{PerKey: true, Hub: hub}, isOwned: true},
		"no parent":              {parent: spec{Hub: hub}},
	} {
		parent := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders", ResourceVersion: "1"}, Spec: c.parent}
		key := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders.vip", ResourceVersion: "2"}, Spec: c.key}
		if c.isOwned {
			key.OwnerReferences = protocol.LockForKey(parent, key.Name).OwnerReferences
		}
		all := (&Snapshot{Locks: []*v1alpha1.DistLock{parent, key}}).Usages()
		var got string
		for _, warning := range all.DetachedKeyWarnings(all[types.NamespacedName{Namespace: "shop", Name: key.Name}]) {
			got += warning.Message
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
