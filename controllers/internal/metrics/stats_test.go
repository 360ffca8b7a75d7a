package metrics

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testclock "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A revoked Job that is granted the lock again immediately has not waited during its first hold.
func TestMetrics_WaitTimeOnReacquisition(t *testing.T) {
	came := time.Now()
	clk := testclock.NewFakePassiveClock(came)
	m := New(clk, leads(true))
	m.objectAdded(&v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{UID: "x"}}, false)
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger", UID: "ledger"}}
	for token := range int64(3) {
		at := came.Add(time.Duration(token) * time.Hour)
		clk.SetTime(at)
		l.Status.Holders = []v1alpha1.Hold{{Owner: "claim/x", FencingToken: token + 1, AcquireTime: metav1.NewMicroTime(at), Ref: &v1alpha1.ObjectRef{UID: "x"}}}
		changes := m.observeLock(l, false)
		i := slices.IndexFunc(changes, func(c HoldChange) bool { return c.Ending == "" })
		if got := changes[i]; !got.Waited.Equal(at) {
			t.Errorf("after %s: it has waited since %s", at.Sub(came), got.Waited)
		}
	}
}
