package protocol

// A "slot" is a named resource in spec.slots, such as a test device. The write that grants a hold also assigns its slots,
// and the write that removes the hold frees them. So no two holders have the same slot, and each knows which is its own.
//
// A pod that is running without a hold can be using any slot, and a new hold would not get that one. So its Job
// requests all of them, and blocks every grant until the pod has ended (see withAllSlots).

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

// withAllSlots returns the requests for a decision. On a lock with slots, those of the Jobs that are running without a hold
// become Exclusive. The stored queue then shows that too, so that no client grants past them.
func (s State) withAllSlots(requests []Request) []Request {
	if len(s.Spec.Slots) == 0 {
		return requests
	}
	requests = slices.Clone(requests)
	for i := range requests {
		if requests[i].Running {
			requests[i].Mode = v1alpha1.Exclusive
			requests[i].Permits = 1
		}
	}
	return requests
}

// HasUnrequestedSlots reports whether a Job holds all slots, although its request w is Shared. That happens if a client
// hands the lock over to a Job that was running without a hold. The Job must not start under such a hold, because its
// pods would be told to use every slot.
func (s State) HasUnrequestedSlots(h v1alpha1.Hold, w v1alpha1.Waiter) bool {
	holdsAll := len(s.Spec.Slots) > 0 && h.Mode == v1alpha1.Exclusive
	return holdsAll && IsJob(h.Ref) && w.Mode == v1alpha1.Shared
}
