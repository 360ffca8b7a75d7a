package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testclock "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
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

// A multi-lock request counts once, even if all its holds get a higher token before it starts.
func TestMetrics_MultiLockWaitCountsOnce(t *testing.T) {
	m := New(testclock.NewFakePassiveClock(time.Now()), leads(true))
	m.objectAdded(&v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", UID: "x"}, Spec: v1alpha1.LockClaimSpec{LockName: "a,b"}}, false)
	for token := range int64(2) {
		for _, name := range []string{"a", "b"} {
			l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: name}}
			l.Status.Holders = []v1alpha1.Hold{{Owner: "claim/x", FencingToken: token + 1, Ref: &v1alpha1.ObjectRef{UID: "x"}}}
			m.observeLock(l, false)
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(m.wait)
	families, err := registry.Gather()
	if err != nil || len(families) != 1 || families[0].GetMetric()[0].GetHistogram().GetSampleCount() != 1 {
		t.Errorf("got %v and the error %v", families, err)
	}
}

// A reservation that has run out has expired, even if another replica deleted its claim.
func TestMetrics_ReservationReachesEndTime(t *testing.T) {
	end := metav1.Now()
	for after, want := range map[time.Duration]protocol.Ending{-time.Minute: protocol.Released, 0: protocol.Expired} {
		m := New(testclock.NewFakePassiveClock(end.Add(after)), leads(true))
		held := &v1alpha1.DistLock{}
		held.Status.Holders = []v1alpha1.Hold{{Owner: "claim/x", Ref: &v1alpha1.ObjectRef{UID: "x"}}}
		reservation := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{UID: "x"}, Spec: v1alpha1.LockClaimSpec{HoldSeconds: new(int32(3600))}}
		reservation.Status.GrantTime = &metav1.Time{Time: end.Add(-time.Hour - time.Second)}
		m.claimChanged(reservation)
		m.observeLock(held, false)
		if got := m.observeLock(&v1alpha1.DistLock{}, false)[0].Ending; got != want {
			t.Errorf("%s after its end time: got %s, want %s", after, got, want)
		}
	}
}
