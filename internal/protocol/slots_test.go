package protocol_test

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A released slot is not reused while another is free.
func TestSlots_RoundRobin(t *testing.T) {
	s := protocol.State{Version: 7, Spec: v1alpha1.DistLockSpec{Slots: []string{"red", "blue", "green"}}}
	for _, want := range []string{"red", "blue", "green", "red"} {
		next, err := s.Acquire(shared("a", 1), noon)
		if err != nil {
			t.Fatal(err)
		}
		if got := protocol.SlotsOf(next.Status, "a"); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		h, _ := next.Hold("a")
		if s, err = next.Release("a", h.FencingToken, 0, noon); err != nil {
			t.Fatal(err)
		}
	}
}

// A removed slot is not granted again.
func TestSlots_RemovedSlotNotGranted(t *testing.T) {
	s := protocol.State{Version: 7, Spec: v1alpha1.DistLockSpec{Slots: []string{"red", "blue"}}}
	s, err := s.Acquire(shared("a", 1), noon)
	if err != nil {
		t.Fatal(err)
	}
	s.Spec.Slots = []string{"blue", "green"}
	if s, err = s.Acquire(shared("b", 2), noon); err != nil {
		t.Fatalf("two slots are free, apart from the removed one: %v", err)
	}
	if got := protocol.SlotsOf(s.Status, "a") + " " + protocol.SlotsOf(s.Status, "b"); got != "red blue,green" {
		t.Error(got)
	}
	h, _ := s.Hold("a")
	if s, err = s.Release("a", h.FencingToken, 0, noon); err != nil {
		t.Fatal(err)
	}
	if _, err = s.Acquire(shared("c", 1), noon); err == nil {
		t.Error("the removed slot was granted")
	}
}

var threeSlots = v1alpha1.DistLockSpec{Slots: []string{"red", "blue", "green"}}

func sharedJob(permits int32) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: "job", Mode: v1alpha1.Shared, Permits: permits, Ref: protocol.JobRef("job", "uid")}
}

// A Job that is running without a hold keeps a client from the free slots, and leaves the current holder alone.
func TestLostSlot_BlocksClients(t *testing.T) {
	s, err := protocol.State{Version: 7, Spec: threeSlots}.Acquire(shared("holder", 1), noon)
	if err != nil {
		t.Fatal(err)
	}
	running := protocol.Request{Waiter: sharedJob(2), Running: true}
	s, effects := protocol.Decide(s, protocol.Observed{Requests: []protocol.Request{running}}, noon)
	if len(effects.Granted)+len(effects.Revoked) > 0 {
		t.Errorf("granted %v, revoked %v", effects.Granted, effects.Revoked)
	}
	if _, err := s.Acquire(shared("client", 1), noon); !errors.Is(err, protocol.ErrQueued) {
		t.Errorf("the client's request: %v", err)
	}
}

// A multi-lock request does not complete its acquisition from a hold that it must not use.
func TestLostSlot_GrantAll(t *testing.T) {
	exclusiveJob := sharedJob(1)
	exclusiveJob.Mode = v1alpha1.Exclusive
	exclusiveClaim := exclusiveJob
	exclusiveClaim.Ref = protocol.ClaimRef("claim", "uid")
	for name, c := range map[string]struct {
		spec            v1alpha1.DistLockSpec
		held, requested v1alpha1.Waiter
		podsWithoutHold bool
		want            error
	}{
		"partial hold":         {spec: threeSlots, held: sharedJob(1), requested: sharedJob(1)},
		"pods without a hold":  {spec: threeSlots, held: sharedJob(1), requested: sharedJob(1), podsWithoutHold: true, want: protocol.ErrQueued},
		"unrequested slots":    {spec: threeSlots, held: exclusiveJob, requested: sharedJob(1), want: protocol.ErrRevoked},
		"all slots requested":  {spec: threeSlots, held: exclusiveJob, requested: exclusiveJob},
		"semaphore":            {spec: semaphore(3), held: exclusiveJob, requested: sharedJob(1)},
		"claim, never revoked": {spec: threeSlots, held: exclusiveClaim, requested: sharedJob(1)},
	} {
		held, err := protocol.State{Version: 7, Spec: c.spec}.Grant(c.held, noon)
		if err != nil {
			t.Fatal(err)
		}
		held.PodsWithoutHold = c.podsWithoutHold
		requestAt := func(v1alpha1.DistLockSpec) v1alpha1.Waiter { return c.requested }
		if _, err := protocol.GrantAll([]protocol.State{held, {Version: 9}}, requestAt, 0, noon); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
