package queue

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
)

// CompareLocks orders lock keys by namespace, then by name.
func CompareLocks(e, b types.NamespacedName) int {
	return cmp.Or(cmp.Compare(e.Namespace, b.Namespace), cmp.Compare(e.Name, b.Name))
}

// ByUID iterates over a map in key order. Use it wherever the loop sends requests, so that a
// simulation seed replays exactly.
func ByUID[V any](m map[types.UID]V) iter.Seq2[types.UID, V] {
	return func(yield func(types.UID, V) bool) {
		for _, uid := range slices.Sorted(maps.Keys(m)) {
			if !yield(uid, m[uid]) {
				return
			}
		}
	}
}
