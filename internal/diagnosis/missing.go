package diagnosis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// MissingLockRemedy says what to do about a lock that does not exist. existing are the locks of its
// namespace; pass none for a requester in another namespace.
func MissingLockRemedy(name string, existing []*v1alpha1.DistLock) string {
	if advice := DottedKeyRemedy(name, existing); advice != "" {
		return advice
	}
	for _, l := range existing {
		switch {
		case slices.Contains(l.Spec.Slots, name):
			return remedy.RequestPool.Text(l.Name)
		case l.Name != protocol.ParentOf(name) || l.Spec.PerKey:
		case len(l.Spec.Slots) > 0: // each key would get its own copy of the slots
			return remedy.RequestPool.Text(l.Name)
		case l.Spec.Hub != nil:
			return remedy.SetPerKeyAtHub.Text(l.Name)
		default:
			return remedy.SetPerKey.Text(l.Name)
		}
	}
	if similar := Suggest(name, existing); similar != "" {
		return remedy.CorrectName.Text(similar)
	}
	parent := protocol.ParentOf(name)
	isParent := func(l *v1alpha1.DistLock) bool { return l.Name == parent }
	if parent != "" && !slices.ContainsFunc(existing, isParent) { // a key that a user creates never follows its parent
		return remedy.CreateParent.Text(parent)
	}
	return remedy.CreateLock.Text()
}

// DottedKeyRemedy gives the real lock name if a name consists of a per-key parent and a key that contains a dot.
// Otherwise it returns "".
func DottedKeyRemedy(name string, existing []*v1alpha1.DistLock) string {
	parent := ""
	for _, l := range existing {
		if l.Spec.PerKey && len(l.Name) > len(parent) && strings.HasPrefix(name, l.Name+".") {
			parent = l.Name
		}
	}
	if parent == "" || parent == protocol.ParentOf(name) {
		return ""
	}
	key := strings.TrimPrefix(name, parent+".")
	return remedy.UseKeyName.Text(key, parent, protocol.KeyName(parent, key))
}

// Suggest returns the existing lock that a name most likely misspells, or "".
func Suggest(name string, existing []*v1alpha1.DistLock) (best string) {
	least := math.MaxInt
	for _, l := range existing {
		if protocol.ParentRef(l) != nil {
			continue
		}
		typed := name
		if l.Spec.PerKey {
			typed = cmp.Or(protocol.ParentOf(name), name)
		}
		limit := min(len(l.Name)/3, 2)
		if max(len(typed)-len(l.Name), len(l.Name)-len(typed)) > limit {
			continue
		}
		d, candidate := editDistance(typed, l.Name), l.Name+name[len(typed):]
		winsTie := d == least && candidate < best
		if d > 0 && d <= limit && (d < least || winsTie) {
			least, best = d, candidate
		}
	}
	return best
}

// editDistance counts insertions, deletions, substitutions and swaps of adjacent bytes.
func editDistance(a, b string) int {
	older, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for i := range len(a) + 1 {
		older, previous, row = previous, row, older
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = previous[j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				row[j] = 1 + min(previous[j], row[j-1], older[j-2])
			default:
				row[j] = 1 + min(previous[j], row[j-1], previous[j-1])
			}
		}
	}
	return row[len(b)]
}
