package upgrade

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func patchLock(t *testing.T, c client.Client, namespace, name, patch string) {
	t.Helper()
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	fixture.Must(t, c.Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(patch))))
}

func isDetached(l *v1alpha1.DistLock) bool { return protocol.ParentRef(l) == nil }

func ownedWithCapacity(capacity int32) func(*v1alpha1.DistLock) bool {
	return func(l *v1alpha1.DistLock) bool { return !isDetached(l) && *l.Spec.Capacity == capacity }
}

func ownedWithSlots(l *v1alpha1.DistLock) bool {
	return !isDetached(l) && len(l.Spec.Slots) > 0 && !protocol.IsMarkedBehind(l)
}

// holdKeys creates a claim for each key, with the key's name, and waits for its grant.
func (s *releasedCluster) holdKeys(names ...string) {
	for _, name := range names {
		s.Create(&v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.LockClaimSpec{LockName: name}})
		s.AwaitLock(name, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	}
}

// An upgrade, a rollback and another upgrade leave each key with its parent. Each version changes the keys, and one of them
// is behind its parent throughout. The previous plugin can import a key after the upgrade.
func TestRollback_Keys(t *testing.T) {
	s := newReleasedCluster(t)
	patch := func(name, spec string) { patchLock(t, s.admin, s.namespace, name, `{"spec": `+spec+`}`) }
	stopOld := s.startController(t, "released", s.manager)
	for _, name := range []string{"orders", "phones"} {
		s.CreateLock(name, fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(3))}))
	}
	s.holdKeys("orders.old", "phones.lab")

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stopNew := s.startController(t, "new", env.BuildController(t))
	patch("orders", `{"capacity": 4}`)
	s.AwaitLock("orders.old", "following during the rollout", ownedWithCapacity(4))
	s.importKeyWithReleasedPlugin(t)
	stopOld()
	s.holdKeys("orders.new")
	patch("orders", `{"capacity": 5}`)
	patch("phones", `{"capacity": 5}`)
	for _, name := range []string{"orders.old", "orders.new", "phones.lab"} {
		s.AwaitLock(name, "following after the upgrade", ownedWithCapacity(5))
	}
	patch("phones", `{"capacity": null, "slots": ["pixel"]}`)
	s.AwaitLock("phones.lab", "behind its parent", protocol.IsMarkedBehind)
	stopNew()

	patch("orders", `{"capacity": 6, "maxHoldSeconds": 9000}`) // while no controller is running
	fixture.Must(t, s.Install(t.Context(), s.tree))
	stopOld = s.startController(t, "old", s.manager)
	s.AwaitLock("orders.new", "following after the rollback", ownedWithCapacity(6))
	stopOld()

	patch("orders", `{"capacity": 7}`)
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	defer s.startController(t, "again", env.BuildController(t))()
	for _, name := range []string{"orders.old", "orders.new"} {
		s.AwaitLock(name, "following after the second upgrade", ownedWithCapacity(7))
	}
	fixture.Must(t, s.admin.Delete(t.Context(), &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "phones.lab"}}))
	s.AwaitLock("phones.lab", "following once it is free", ownedWithSlots)
}

// importKeyWithReleasedPlugin checks that the previous release's plugin can create an owned key, although other tools cannot.
func (s *releasedCluster) importKeyWithReleasedPlugin(t *testing.T) {
	t.Helper()
	parent := s.CreateLock("refunds", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, Remember: 5}))
	key := protocol.LockForKey(parent, "refunds.1")
	fixture.Until(t, "other tools cannot create the key", func() bool {
		return apierrors.IsForbidden(s.admin.Create(t.Context(), key.DeepCopy(), client.DryRunAll))
	})

	key.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DistLock"))
	key.Status = v1alpha1.DistLockStatus{FencingToken: 7000, Done: []string{"refund"}}
	export, err := json.Marshal(key)
	fixture.Must(t, err)
	dir := t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "export.json"), export, 0o600))
	fixture.Must(t, run(t.Context(), dir, s.plugin, "import", "export.json", "--kubeconfig", s.Kubeconfig(), "--namespace", s.namespace))
	s.AwaitLock(key.Name, "owned, with its record", func(l *v1alpha1.DistLock) bool { return !isDetached(l) && len(l.Status.Done) == 1 })
}
