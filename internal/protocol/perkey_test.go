package protocol

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func perKeyLock(change ...func(*v1alpha1.DistLock)) *v1alpha1.DistLock {
	l := &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders", UID: "1", ResourceVersion: "100", Labels: map[string]string{"app": "shop"}},
		Spec:       v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(4))},
		Status:     v1alpha1.DistLockStatus{FencingToken: 90},
	}
	for _, f := range change {
		f(l)
	}
	return l
}

// Only a lock with perKey has per-key locks.
func TestPerKey_RequiresParentSetting(t *testing.T) {
	for name, parent := range map[string]*v1alpha1.DistLock{
		"orders":        perKeyLock(),
		"order.4711":    perKeyLock(),
		"orders4711":    perKeyLock(),
		"orders.eu.1":   perKeyLock(),
		"orders.4711":   perKeyLock(func(l *v1alpha1.DistLock) { l.Spec.PerKey = false }),
		"orders.4712":   perKeyLock(func(l *v1alpha1.DistLock) { l.DeletionTimestamp = &metav1.Time{} }),
		"customers.eu1": perKeyLock(),
	} {
		if l := LockForKey(parent, name); l != nil {
			t.Errorf("%s: created %+v", name, l)
		}
	}
	l := LockForKey(perKeyLock(), "orders.4711")
	if l == nil || l.Name != "orders.4711" || l.Namespace != "shop" || l.Spec.PerKey || *l.Spec.Capacity != 4 || l.Spec.MinFencingToken != 0 || len(l.Labels) > 0 {
		t.Fatalf("created %+v", l)
	}
	if owner := ParentRef(l); owner == nil || owner.UID != "1" {
		t.Errorf("created for %+v", owner)
	}
	if owner := ParentRef(perKeyLock()); owner != nil {
		t.Errorf("orders was created for %+v", owner)
	}
}

// A per-key lock starts above its parent's raised token.
func TestPerKey_StartsAboveRaisedToken(t *testing.T) {
	raised := func(l *v1alpha1.DistLock) { l.Status.FencingToken = 5000 }
	if l := LockForKey(perKeyLock(raised), "orders.4711"); l.Spec.MinFencingToken != 5001 {
		t.Errorf("begins at %d", l.Spec.MinFencingToken)
	}
	higher := func(l *v1alpha1.DistLock) { l.Spec.MinFencingToken = 9000 }
	if l := LockForKey(perKeyLock(raised, higher), "orders.4711"); l.Spec.MinFencingToken != 9000 {
		t.Errorf("begins at %d", l.Spec.MinFencingToken)
	}
}

// A lock is idle when none of its state is needed.
func TestPerKey_Idle(t *testing.T) {
	for name, s := range map[string]State{
		"missing":    {Missing: true},
		"deleted":    {Deleted: true},
		"held":       {Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{}}}},
		"waited for": {Status: v1alpha1.DistLockStatus{Queue: []v1alpha1.Waiter{{}}}},
		"closed":     {Status: v1alpha1.DistLockStatus{ClosedSeconds: 1}},
		"remembers":  {Status: v1alpha1.DistLockStatus{Done: []string{"schema-42"}}},
	} {
		if s.IsIdle() {
			t.Errorf("%s: idle", name)
		}
	}
	if s := (State{Status: v1alpha1.DistLockStatus{FencingToken: 7}}); !s.IsIdle() {
		t.Error("a free lock is not idle")
	}
}
