package protocol_test

import (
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
