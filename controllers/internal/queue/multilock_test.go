package queue

import (
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

// A multi-lock request waits only for earlier requests. Otherwise a steady stream of later ones would overtake it.
func TestWaitingBefore_OnlyEarlierRequests(t *testing.T) {
	multiLock := waitingClaim("multi-lock", 3)
	multiLock.Locks = "nightly,hourly"
	s := indexWith(waitingClaim("a", 1), waitingClaim("b", 2), multiLock, waitingClaim("c", 4))
	if got := uids(slices.Collect(s.WaitingBefore(nightly, multiLock.UID))); !slices.Equal(got, []types.UID{"a", "b"}) {
		t.Errorf("it waits for %v", got)
	}
	for e := range s.WaitingBefore(nightly, multiLock.UID) { // a reconcile stops at the first, which must not crash it
		if e.UID == "a" {
			break
		}
		t.Errorf("%s comes first", e.UID)
	}
}
