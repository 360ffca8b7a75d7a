package fair

// shareOfFree is the maximum ratio of a namespace's usage to the free capacity.
const shareOfFree = 19

// HasShare reports whether a namespace may use one more unit of a limited capacity. A single namespace can fill 95% of
// it, the next one 95% of the rest, and so on.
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
