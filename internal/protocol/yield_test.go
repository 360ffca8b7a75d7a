package protocol_test

import (
	"testing"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// A holder that is slow to start loses its lock, and can fail, only for a request that would then use the lock.
func TestHoldsBlockWaiter_Table(t *testing.T) {
	for name, c := range map[string]struct {
		request protocol.Request
		want    bool
	}{
		"waiting":                  {want: true},
		"try-lock":                 {request: protocol.Request{TryLock: true, TimedOut: true}, want: true},
		"timed out":                {request: protocol.Request{TimedOut: true}},
		"outdated":                 {request: protocol.Request{Outdated: "its CronJob has changed"}},
		"ineligible":               {request: protocol.Request{Ineligible: true}},
		"running without the lock": {request: protocol.Request{Running: true}},
		"deferred":                 {request: protocol.Request{Deferred: protocol.MemberLost}},
		"already done":             {request: protocol.Request{Once: "work"}},
	} {
		s := heldBy("slow")
		s.Status.Done = []string{"work"}
		c.request.Waiter = exclusive("b")
		if got := s.HoldsBlockWaiter(protocol.Observed{Requests: []protocol.Request{c.request}}, nil); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// Only a try-lock waits for a holder that is yielding. Any other request would otherwise start after its timeout.
func TestAwaitingYield_TimeoutStillApplies(t *testing.T) {
	for _, tryLock := range []bool{false, true} {
		r := protocol.Request{Waiter: exclusive("b"), TryLock: tryLock, TimedOut: true}
		_, e := protocol.Decide(heldBy("slow"), protocol.Observed{Requests: []protocol.Request{r.AwaitingYield()}}, noon)
		if waits := len(e.Waiting) > 0; waits != tryLock {
			t.Errorf("tryLock is %t: waits is %t", tryLock, waits)
		}
	}
}
