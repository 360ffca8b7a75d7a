package timeline

import "slices"

// Limit returns a timeline with a bounded number of entries, and the number of those that it omits. It keeps up to most
// entries of each kind: the latest that have ended, the first holders, and the first waiters. In addition, it keeps all entries
// of the holder selected, which can be empty.
func (t Timeline) Limit(most int, selected string) (part Timeline, omitted int) {
	var ended, holding, waiting int
	for _, e := range t.Entries {
		if e.State != Holding && e.State != Waiting {
			ended++
		}
	}
	part = t
	part.Entries = slices.DeleteFunc(slices.Clone(t.Entries), func(e Entry) bool {
		var rank int // 1 for the entry of its kind that matters most
		switch e.State {
		case Holding:
			holding++
			rank = holding
		case Waiting:
			waiting++
			rank = waiting
		default:
			rank = ended
			ended--
		}
		isSelected := selected != "" && e.Holder == selected
		return rank > most && !isSelected
	})
	return part, len(t.Entries) - len(part.Entries)
}
