package policy

import (
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// savedToken is the token of an earlier key, which its parent has saved.
const savedToken = 1 << 40

// createLateKey creates the key orders.1 from a version of its parent that precedes savedToken, as a late request does.
func createLateKey(t *testing.T, namespace string) {
	t.Helper()
	parent := newLock(namespace, "orders")
	parent.Spec.PerKey = true
	fixture.Must(t, admin.Create(t.Context(), parent))
	late := protocol.LockForKey(parent, "orders.1")
	parent.Status.FencingToken = savedToken
	fixture.Must(t, admin.Status().Update(t.Context(), parent))
	fixture.Must(t, controller.Create(t.Context(), late))
}

func wantInheritedToken(t *testing.T, pod *caller) {
	t.Helper()
	h, err := pod.program(t).TryAcquire(t.Context(), "orders.1")
	fixture.Must(t, err)
	if h.Token() <= savedToken {
		t.Errorf("the token %d does not exceed %d, which an earlier key has issued", h.Token(), savedToken)
	}
	fixture.Must(t, h.Release(t.Context()))
}

// Without a controller, a client raises a late key itself.
func TestLateKey_ClientInheritsToken(t *testing.T) {
	ns := newNamespace(t)
	createLateKey(t, ns)
	wantInheritedToken(t, newCaller(t, ns, "worker", holder))
}

// Hold ownership keeps a pod from raising a token, so the controller makes the first grant.
func TestLateKey_HoldOwnership(t *testing.T) {
	ns := guardedNamespace(t)
	createLateKey(t, ns)
	startController(t, ns)
	wantInheritedToken(t, newCaller(t, ns, "worker", holder))
}

// The controller also makes the first grant for a client whose Role names only the key.
func TestLateKey_RoleWithoutParent(t *testing.T) {
	ns := newNamespace(t)
	createLateKey(t, ns)
	startController(t, ns)
	group := []string{v1alpha1.GroupVersion.Group}
	meta := metav1.ObjectMeta{Namespace: ns, Name: "one-key"}
	fixture.Must(t, admin.Create(t.Context(), &rbacv1.Role{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{
		{APIGroups: group, Resources: []string{"distlocks", "distlocks/status"}, ResourceNames: []string{"orders.1"}, Verbs: []string{"get", "list", "watch", "update"}},
		{APIGroups: group, Resources: []string{"lockclaims"}, Verbs: []string{"get", "list", "create", "delete"}},
	}}))
	fixture.Must(t, admin.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: meta,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: meta.Name},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.GroupKind, Name: "system:serviceaccounts:" + ns}},
	}))
	wantInheritedToken(t, newCaller(t, ns, "worker"))
}
