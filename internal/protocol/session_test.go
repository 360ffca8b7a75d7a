package protocol_test

import (
	"errors"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A hold that is bound to a session ends with it.
func TestSession_EndsBoundHolds(t *testing.T) {
	session := protocol.SessionRef(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "sessions.worker", UID: "7"}})
	s := play(t, v1alpha1.DistLockSpec{}, step{acquire(exclusive("a")), nil, "a=100"})
	before := s.read()
	if _, err := before.BindToSession("a", 99, session, noon); !errors.Is(err, protocol.ErrNotHeld) {
		t.Errorf("with another token: %v", err)
	}
	next, err := before.BindToSession("a", 100, session, noon.Add(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	was, _ := before.Hold("a")
	h, _ := next.Hold("a")
	if protocol.InSession(was) || !protocol.InSession(h) || *h.Ref != session {
		t.Errorf("bound to %+v, and before to %+v", h.Ref, was.Ref)
	}
	if protocol.Lease(h) != protocol.BoundLease || !h.ExpiryTime.Time.Equal(noon.Add(time.Second+protocol.BoundLease)) || !h.RenewTime.After(was.RenewTime.Time) {
		t.Errorf("an observer that does not read the session sees %+v", h)
	}
	for name, c := range map[string]struct {
		facts protocol.HoldFacts
		ends  bool
	}{
		"active session":         {protocol.HoldFacts{Unchanged: time.Hour}, false},
		"ended session":          {protocol.HoldFacts{SessionEnded: true}, true},
		"not renewed":            {protocol.HoldFacts{Unchanged: 2 * time.Hour}, true},
		"its program's pod ends": {protocol.HoldFacts{Ended: true}, true},
	} {
		after, e := protocol.Decide(next, protocol.Observed{Holds: map[string]protocol.HoldFacts{"a": c.facts}}, noon)
		if _, holds := after.Hold("a"); holds == c.ends || len(e.Expired)+len(e.Released) > 1 {
			t.Errorf("%s: holds %v, %+v", name, holds, e)
		}
	}
	revoked, err := next.Revoke("a", noon)
	if err != nil {
		t.Fatal(err)
	}
	for seen, ends := range map[time.Duration]bool{0: false, 16500*time.Millisecond - 1: false, 16500 * time.Millisecond: true} {
		facts := protocol.HoldFacts{SessionLease: 15 * time.Second, Revoked: seen}
		after, e := protocol.Decide(revoked, protocol.Observed{Holds: map[string]protocol.HoldFacts{"a": facts}}, noon)
		if _, holds := after.Hold("a"); holds == ends || !ends && e.RequeueAfter != 16500*time.Millisecond-seen {
			t.Errorf("revoked for %s: holds %v, requeue after %s", seen, holds, e.RequeueAfter)
		}
	}
}
