package protocol_test

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A try-lock that can never be granted keeps waiting. Otherwise a mistake would silently skip every run of a CronJob.
func TestMayTimeOut_TryLock(t *testing.T) {
	for name, c := range map[string]struct {
		lock    protocol.State
		request protocol.Request
		want    bool
	}{
		"grantable":        {want: true},
		"ineligible":       {request: protocol.Request{Ineligible: true}},
		"missing lock":     {lock: protocol.State{Missing: true}},
		"too many permits": {lock: protocol.State{Spec: semaphore(2)}, request: protocol.Request{Waiter: shared("a", 3)}},
	} {
		c.request.TryLock = true
		if got := c.lock.MayTimeOut(c.request); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// Work that only the hub has recorded is complete, and has not timed out.
func TestGiveUpReason_DoneAtHub(t *testing.T) {
	var request protocol.Request
	request.AtHub.Done = true
	if got := (protocol.State{}).GiveUpReason(request); got != v1alpha1.ReasonAlreadyDone {
		t.Errorf("got %s", got)
	}
}

// A request that could not be parsed is never granted, because its mode may be wrong.
func TestCheckEligible_InvalidRequest(t *testing.T) {
	var request protocol.Request
	request.Invalid = errors.New("unknown mode")
	if err := (protocol.State{}).CheckEligible(request, "app"); !errors.Is(err, request.Invalid) {
		t.Errorf("got %v", err)
	}
}

// A try-lock waits for its hub's response, but not throughout an outage, after which it would run late.
func TestTimedOutAtHub_TryLockWithoutResponse(t *testing.T) {
	tryLock := protocol.Request{TryLock: true, TimedOut: true}
	for _, hubUnavailable := range []bool{false, true} {
		if givesUp := tryLock.TimedOutAtHub(nil, hubUnavailable); givesUp != hubUnavailable {
			t.Errorf("hubUnavailable is %t: gives up is %t", hubUnavailable, givesUp)
		}
	}
}
