package metrics

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Keys beyond the limit are aggregated under their parent.
func TestMetrics_PerKeyAggregation(t *testing.T) {
	m := New(clock.RealClock{}, leads(true))
	hold := func(name string, from, to int) (keys []*v1alpha1.DistLock) {
		parent := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: "1"}, Spec: v1alpha1.DistLockSpec{PerKey: true}}
		m.observeLock(parent, false)
		for i := from; i < to; i++ {
			key := protocol.LockForKey(parent, fmt.Sprint(name, ".", i))
			key.Status.Holders = []v1alpha1.Hold{{Owner: "x", FencingToken: 1}}
			m.observeLock(key, false)
			keys = append(keys, key)
		}
		return keys
	}
	want := func(labels, held int, grants uint64) {
		t.Helper()
		rows, _ := m.rows()
		if r := rows[types.NamespacedName{Name: "orders"}]; len(rows) != labels || r.held != held || r.grants != grants {
			t.Errorf("%d label values, and the parent has %+v; want %d, with %d holds and %d grants", len(rows), r, labels, held, grants)
		}
	}
	keys := hold("orders", 0, 500)
	want(101, 400, 400)
	for _, key := range keys {
		m.forgetLock(key)
	}
	hold("orders", 500, 501)
	want(1, 1, 401)
	for i := range 30 {
		hold(fmt.Sprint("tenant-", i), 0, 50)
	}
	want(31+maxNamedKeys, 1, 401)
}
