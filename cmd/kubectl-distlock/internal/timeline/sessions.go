package timeline

// A hold that joins a session takes the session's name in its lock, but keeps its earlier one in the history.

import (
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// nameOf returns the name that a current hold has in the history. The holds in sessions that share a token are paired in order with
// the open turns that no other hold accounts for, unless their numbers differ.
func (b *builder) nameOf(hold v1alpha1.Hold) string {
	name := attribution.HistoryNameOf(hold.Owner, hold.Ref)
	if b.History == nil || !protocol.InSession(hold) {
		return name
	}
	var joined, others []string
	for _, h := range b.Lock.Status.Holders {
		switch {
		case h.FencingToken != hold.FencingToken:
		case protocol.InSession(h):
			joined = append(joined, h.Owner)
		default:
			others = append(others, attribution.HistoryNameOf(h.Owner, h.Ref))
		}
	}
	var recorded []string
	for _, t := range b.History.Turns {
		isOpen := t.State == v1alpha1.TurnHolding && t.FencingToken == hold.FencingToken
		if isOpen && attribution.MayHaveJoinedSession(t.Holder, name) && !slices.Contains(others, t.Holder) {
			recorded = append(recorded, t.Holder)
		}
	}
	if len(recorded) != len(joined) {
		return name
	}
	return recorded[slices.Index(joined, hold.Owner)]
}
