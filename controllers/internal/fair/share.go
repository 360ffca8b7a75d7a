package fair

// shareOfFree is the maximum ratio of a namespace's usage to the free capacity.
const shareOfFree = 19

// HasShare reports whether a namespace may use one more unit of a limited capacity. One namespace can use 95% of the
// capacity, the next 95% of the remainder, and so on.
func HasShare(used, free int) bool { return used < shareOfFree*free }

// Decrement lowers a count, and reports whether it reached zero and was removed.
func Decrement[K comparable](counts map[K]int, key K) bool {
	counts[key]--
	if counts[key] > 0 {
		return false
	}
	delete(counts, key)
	return true
}
