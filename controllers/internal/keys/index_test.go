package keys

import (
	"fmt"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func key(parent string, n int, done ...string) *v1alpha1.DistLock {
	l := protocol.LockForKey(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: parent, ResourceVersion: "1"}, Spec: v1alpha1.DistLockSpec{PerKey: true}}, fmt.Sprint(parent, ".", n))
	l.ResourceVersion, l.Status.Done = "2", done
	return l
}

func TestPressureEvictsTheLeastRecentlyUsedIdleKey(t *testing.T) {
	x := NewIndex()
	x.Limits = Limits{Max: 6, Retention: time.Minute}
	var evicted []types.NamespacedName
	for _, l := range []*v1alpha1.DistLock{key("a", 0, "charge"), key("a", 1), key("a", 2), key("a", 1), key("a", 3)} {
		evicted = append(evicted, x.Observe(l)...)
	}
	oldest := types.NamespacedName{Name: "a.2"}
	if !slices.Equal(evicted, []types.NamespacedName{oldest}) || x.RetentionOf(oldest) != evictionDelay {
		t.Fatalf("evicted %v, with retention %s", evicted, x.RetentionOf(oldest))
	}
	x.Observe(key("a", 2))
	if x.RetentionOf(oldest) != time.Minute {
		t.Error("a new use does not restore the retention")
	}
}

func TestABacklogIsEvictedGraduallyButEachNewKeyEvictsOne(t *testing.T) {
	x := NewIndex()
	var pending []types.NamespacedName
	for n := range 2 * pressureThreshold { // as listed at startup
		l := key("a", n)
		l.Status.FencingToken = 1
		pending = append(pending, x.Observe(l)...)
	}
	for n := range 100 {
		pending = append(pending, x.Observe(key("b", n))...)
	}
	if len(pending) != backlogEvictions+100 {
		t.Errorf("%d evictions are pending", len(pending))
	}
	for len(pending) > 0 {
		pending = append(pending[1:], x.Forget(pending[0])...)
	}
	if left, _ := x.Usage(); left != pressureThreshold {
		t.Errorf("%d keys are left", left)
	}
}

func TestOneParentCannotTakeEveryKey(t *testing.T) {
	x := NewIndex()
	x.Max = 200
	fill := func(parent string) (n int) {
		for ; n < 1000 && x.Admit(types.NamespacedName{Name: parent + ".new"}) == nil; n++ {
			x.Observe(key(parent, n, "charge"))
		}
		return n
	}
	if a, b := fill("a"), fill("b"); a != 200 || b != 2 {
		t.Errorf("admitted %d and %d keys", a, b)
	}
	for n := range 200 {
		x.Forget(types.NamespacedName{Name: key("a", n).Name})
	}
	if c := fill("c"); c != 198 {
		t.Errorf("admitted %d keys after the deletions", c)
	}
}
