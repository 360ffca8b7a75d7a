package protocol

import (
	"cmp"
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
	atHub := func(l *v1alpha1.DistLock) { l.Spec.Hub = &v1alpha1.Hub{Name: "main"} }
	if l := LockForKey(perKeyLock(raised, atHub), "orders.4711"); l.Spec.MinFencingToken != 0 {
		t.Errorf("begins at %d, although the hub issues its tokens", l.Spec.MinFencingToken)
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

// A lock that something else owns is not a key, so it is not deleted when it is idle.
func TestPerKey_OtherOwner(t *testing.T) {
	for _, owner := range []metav1.OwnerReference{{Kind: "Deployment", Name: "orders"}, {Kind: "DistLock", Name: "customers"}} {
		owner.Controller = new(true)
		l := LockForKey(perKeyLock(), "orders.4711")
		l.OwnerReferences[0] = owner
		if ParentRef(l) != nil {
			t.Errorf("%s/%s is taken for the parent", owner.Kind, owner.Name)
		}
	}
}

// The parent keeps a key's token if a recreated key would otherwise start below it.
func TestPerKey_TokenToKeep(t *testing.T) {
	for token, want := range map[int64]int64{100: 0, 101: 101} {
		s := State{Version: 100, Status: v1alpha1.DistLockStatus{FencingToken: token}}
		if got := s.TokenToKeep(); got != want {
			t.Errorf("token %d: got %d, want %d", token, got, want)
		}
	}
}

// A key moves with its parent, because two hubs would not exclude each other. A hub that a user has set stays.
func TestPerKey_FollowsParentToHub(t *testing.T) {
	atHub := func(name string) *v1alpha1.DistLock {
		return perKeyLock(func(l *v1alpha1.DistLock) { l.Spec.Hub = &v1alpha1.Hub{Name: name} })
	}
	for name, c := range map[string]struct {
		change func(*v1alpha1.DistLock)
		want   string
	}{
		"inherited hub": {func(*v1alpha1.DistLock) {}, "new"},
		"created by an older version": {func(l *v1alpha1.DistLock) {
			l.Annotations = nil
			l.Generation = 1
		}, "new"},
		"own hub":        {func(l *v1alpha1.DistLock) { l.Spec.Hub.Name = "own" }, "own"},
		"no parent":      {func(l *v1alpha1.DistLock) { l.OwnerReferences = nil }, "old"},
		"earlier parent": {func(l *v1alpha1.DistLock) { l.OwnerReferences[0].UID = "0" }, "new"},
	} {
		key := LockForKey(atHub("old"), "orders.4711")
		key.Generation = 2
		c.change(key)
		parent := atHub("new")
		parent.Spec.AllowedNamespaces = []string{"billing"}
		key = cmp.Or(FollowParent(key, parent), key)
		inherits := key.Annotations[v1alpha1.InheritedHubAnnotation] == "new"
		if key.Spec.Hub.Name != c.want || inherits != (c.want == "new") {
			t.Errorf("%s: got hub %s and %v, want hub %s", name, key.Spec.Hub.Name, key.Annotations, c.want)
		}
	}
}

// A key that leaves its hub starts above the token to which its parent was raised.
func TestPerKey_LeavesHubAboveRaisedToken(t *testing.T) {
	key := LockForKey(perKeyLock(func(l *v1alpha1.DistLock) { l.Spec.Hub = &v1alpha1.Hub{Name: "main"} }), "orders.4711")
	key = FollowParent(key, perKeyLock(func(l *v1alpha1.DistLock) { l.Status.FencingToken = 5000 }))
	if key.Spec.Hub != nil || key.Spec.MinFencingToken != 5001 {
		t.Errorf("got %+v", key.Spec)
	}
}

// The first token of a key exceeds its parent's, and a key is raised only if it would not.
func TestInheritToken_FirstToken(t *testing.T) {
	for name, c := range map[string]struct{ minToken, ownToken, parentToken, wantRaised, wantNext int64 }{
		"a parent that is gone":           {wantNext: 100},
		"a parent below the version":      {parentToken: 99, wantNext: 100},
		"a parent at the version":         {parentToken: 100, wantRaised: 100, wantNext: 101},
		"a parent below minFencingToken":  {minToken: 501, parentToken: 500, wantNext: 501},
		"a parent at minFencingToken":     {minToken: 501, parentToken: 501, wantRaised: 501, wantNext: 502},
		"a key that has issued its token": {ownToken: 7, parentToken: 500, wantRaised: 7, wantNext: 100},
	} {
		key := State{Version: 100, Spec: v1alpha1.DistLockSpec{MinFencingToken: c.minToken}, Status: v1alpha1.DistLockStatus{FencingToken: c.ownToken}}
		inherited := key.InheritToken(c.parentToken)
		next, err := inherited.nextToken()
		if err != nil || inherited.Status.FencingToken != c.wantRaised || next != c.wantNext {
			t.Errorf("%s: the token is %d and the next is %d (%v), want %d and %d", name, inherited.Status.FencingToken, next, err, c.wantRaised, c.wantNext)
		}
	}
}

// Only a local key without a token needs its parent's.
func TestIsUnusedKey_Kinds(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1alpha1.DistLock)
		want   bool
	}{
		"a new key":            {change: func(*v1alpha1.DistLock) {}, want: true},
		"a key with a token":   {change: func(l *v1alpha1.DistLock) { l.Status.FencingToken = 1 }},
		"a key at a hub":       {change: func(l *v1alpha1.DistLock) { l.Spec.Hub = &v1alpha1.Hub{Name: "hub"} }},
		"a lock with no owner": {change: func(l *v1alpha1.DistLock) { l.OwnerReferences = nil }},
	} {
		key := LockForKey(perKeyLock(), "orders.1")
		c.change(key)
		if got := IsUnusedKey(key); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
