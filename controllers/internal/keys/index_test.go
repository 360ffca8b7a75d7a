package keys

import (
	"fmt"
	"slices"
	"strings"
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

// Under pressure, the least recently used idle key is evicted.
func TestPerKey_EvictsLeastRecentlyUsed(t *testing.T) {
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

// A backlog is evicted gradually, but each new key evicts one.
func TestPerKey_BacklogEvictedGradually(t *testing.T) {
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

// fill adds keys, without waiting for the watch, until one is rejected.
func fill(x *Index, namespace string, parent func(n int) string) (n int) {
	for n < 1000 && x.TryAdd(types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(parent(n), ".", n)}) == nil {
		n++
	}
	return n
}

func TestAdmit_LimitsEachNamespaceAndParent(t *testing.T) {
	x := NewIndex()
	x.Max = 200
	one := fill(x, "a", func(int) string { return "orders" })
	many := fill(x, "a", func(n int) string { return fmt.Sprint("p", n) })
	others := fill(x, "b", func(n int) string { return fmt.Sprint("p", n) })
	if one != 181 || many != 9 || others != 10 {
		t.Errorf("added %d keys of one parent, %d of other parents and %d in another namespace", one, many, others)
	}
	x.Cancel(types.NamespacedName{Namespace: "b", Name: "p0.0"})
	if last := fill(x, "c", func(int) string { return "orders" }); last != 1 {
		t.Errorf("added %d keys after one creation failed", last)
	}
}

func TestAdmit_ManualKeys(t *testing.T) {
	x := NewIndex()
	x.Max = 200
	for n := range 500 {
		x.Observe(key("a", n, "charge"))
	}
	if own, other := fill(x, "", func(int) string { return "b" }), fill(x, "other", func(int) string { return "b" }); own != 0 || other != 10 {
		t.Errorf("added %d keys in their namespace and %d in another", own, other)
	}
}

func TestAdmit_ManualKeysCreatedLater(t *testing.T) {
	x := NewIndex()
	x.Max = 200
	for n := range 12 {
		other := key("b", n, "charge")
		other.Namespace = "other"
		x.Observe(other)
	}
	for n := range 192 {
		x.Observe(key("a", n, "charge"))
	}
	if own, other := fill(x, "", func(int) string { return "c" }), fill(x, "other", func(int) string { return "c" }); own != 0 || other == 0 {
		t.Errorf("added %d keys in their namespace and %d in another", own, other)
	}
}

func TestEvict_LargestNamespaceFirst(t *testing.T) {
	x := NewIndex()
	x.Max = 20
	quiet := key("a", 0)
	quiet.Namespace = "quiet"
	evicted := x.Observe(quiet)
	for n := range 100 {
		evicted = append(evicted, x.Observe(key("a", n))...)
	}
	if len(evicted) == 0 || slices.ContainsFunc(evicted, func(k types.NamespacedName) bool { return k.Namespace == "quiet" }) {
		t.Errorf("evicted %v", evicted)
	}
}

// Manually created keys can reach the limit exactly, and must not block other namespaces even then.
func TestAdmit_ManualKeysFillLimit(t *testing.T) {
	x := NewIndex()
	x.Max = 200
	fill(x, "other", func(n int) string { return fmt.Sprint("p", n) })
	for n := 12; n < 190; n++ {
		x.Cancel(types.NamespacedName{Namespace: "other", Name: fmt.Sprint("p", n, ".", n)})
	}
	for range 2 { // the second time as updates
		for n := range 188 {
			x.Observe(key("a", n, "charge"))
		}
	}
	if own, other := fill(x, "", func(int) string { return "c" }), fill(x, "other", func(int) string { return "c" }); own != 0 || other == 0 {
		t.Errorf("added %d keys in their namespace and %d in another", own, other)
	}
}

// Keys with run-once records are never evicted. Deleting one makes room, and so does a higher limit.
func TestAdmit_FullOfRecords(t *testing.T) {
	for advice, follow := range map[string]func(*Index){
		"delete keys whose run-once records are obsolete": func(x *Index) { x.Forget(types.NamespacedName{Name: "a.0"}) },
		"raise --max-keys": func(x *Index) { x.Max++ },
	} {
		x := NewIndex()
		x.Max = 2
		for n := range x.Max {
			x.Observe(key("a", n, "charge"))
		}
		next := types.NamespacedName{Name: "a.next"}
		if err := x.TryAdd(next); err == nil || !strings.Contains(err.Error(), advice) {
			t.Fatalf("the error is %v", err)
		}
		follow(x)
		if err := x.TryAdd(next); err != nil {
			t.Errorf("%s: %v", advice, err)
		}
	}
}
