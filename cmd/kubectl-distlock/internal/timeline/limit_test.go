package timeline

import (
	"strings"
	"testing"
)

// A limited timeline keeps the latest ended entries, the first holders and waiters, and the selected one.
func TestLimit_EachKind(t *testing.T) {
	states := map[byte]State{'r': Released, 'h': Holding, 'w': Waiting}
	var all Timeline
	for name := range strings.FieldsSeq("h1 r1 r2 h2 r3 h3 w1 w2 w3 w4") {
		all.Entries = append(all.Entries, Entry{Holder: name, State: states[name[0]]})
	}
	for _, tc := range []struct {
		most           int
		selected, want string
	}{
		{most: 2, want: "h1 r2 h2 r3 w1 w2"},
		{most: 1, selected: "w4", want: "h1 r3 w1 w4"},
		{most: 4, want: "h1 r1 r2 h2 r3 h3 w1 w2 w3 w4"},
	} {
		part, omitted := all.Limit(tc.most, tc.selected)
		kept := make([]string, len(part.Entries))
		for i, e := range part.Entries {
			kept[i] = e.Holder
		}
		if got := strings.Join(kept, " "); got != tc.want || omitted != len(all.Entries)-len(kept) {
			t.Errorf("%+v: kept %s, and omitted %d", tc, got, omitted)
		}
	}
}
