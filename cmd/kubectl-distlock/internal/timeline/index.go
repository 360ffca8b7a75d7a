package timeline

import (
	"path"
	"slices"

	"github.com/distlock-dev/distlock/internal/attribution"
)

// holdKey is shared by the entries of a hold, whether or not their names include a namespace.
type holdKey struct {
	token int64
	name  string // the last part of the display name
}

// entryIndex finds entries in constant time. The zero value is empty.
type entryIndex struct {
	positions map[holdKey][]int
	indexed   int // the number of entries that positions covers; later ones are added on demand
}

// find returns the first entry of a hold, or nil. Appending an entry invalidates the result.
func (b *builder) find(holder string, token int64) *Entry {
	if b.index.positions == nil {
		b.index.positions = map[holdKey][]int{}
	}
	for i := b.index.indexed; i < len(b.entries); i++ {
		key := holdKey{token: b.entries[i].Token, name: path.Base(b.entries[i].Holder)}
		b.index.positions[key] = append(b.index.positions[key], i)
	}
	b.index.indexed = len(b.entries)
	for _, i := range b.index.positions[holdKey{token: token, name: path.Base(holder)}] {
		if attribution.MatchesName(b.entries[i].Holder, holder) {
			return &b.entries[i]
		}
	}
	return nil
}

// removeEntries is the only way to remove entries before the last call of find.
func (b *builder) removeEntries(matches func(Entry) bool) {
	b.entries = slices.DeleteFunc(b.entries, matches)
	b.index = entryIndex{}
}
