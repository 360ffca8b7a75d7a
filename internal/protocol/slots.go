package protocol

// A "slot" is a named resource in spec.slots, such as a test device. The write that grants a hold also assigns its slots,
// and the write that removes the hold frees them. So no two holders have the same slot, and each knows which is its own.

import (
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// freeSlots returns the unassigned slots in round-robin order, which maximizes the time before a slot is reused.
func (s State) freeSlots() []string {
	taken := make(map[string]bool, len(s.Status.Slots))
	for _, held := range s.Status.Slots {
		taken[held.Name] = true
	}
	next := slices.Index(s.Spec.Slots, s.Status.LastSlot) + 1
	roundRobin := slices.Concat(s.Spec.Slots[next:], s.Spec.Slots[:next])
	return slices.DeleteFunc(roundRobin, func(name string) bool { return taken[name] })
}

// assignSlots assigns one slot per permit to a new hold, or all slots if it is Exclusive. checkRoom has verified that
// enough are free.
func (s State) assignSlots(r v1alpha1.Waiter) State {
	free := s.freeSlots()
	if r.Mode == v1alpha1.Shared {
		free = free[:min(int(r.Permits), len(free))]
	}
	for _, name := range free {
		s.Status.Slots = append(s.Status.Slots, v1alpha1.HeldSlot{Name: name, Owner: r.Owner})
		s.Status.LastSlot = name
	}
	return s
}

// SlotsOf returns the names of the slots that an owner has, separated by commas, or "".
func SlotsOf(status v1alpha1.DistLockStatus, owner string) string {
	var names []string
	for _, held := range status.Slots {
		if held.Owner == owner {
			names = append(names, held.Name)
		}
	}
	return strings.Join(names, ",")
}
