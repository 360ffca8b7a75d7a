package workload

// An Indexed Job names its indexes in lists such as 1,3-5. One interval can have 100,000 indexes, so nothing here expands one.

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
)

// interval includes both of its ends.
type interval struct{ first, last int }

// indexList has disjoint intervals in increasing order, as the API server requires of a list.
type indexList []interval

func parseIndexList(text string) (list indexList) {
	for part := range strings.SplitSeq(text, ",") {
		from, to, _ := strings.Cut(part, "-")
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(cmp.Or(to, from))
		if firstErr == nil && lastErr == nil {
			list = append(list, interval{first, last})
		}
	}
	return list
}

// with returns the list with further indexes, none of which it has.
func (l indexList) with(indexes []int) indexList {
	all := slices.Clone(l)
	for _, index := range indexes {
		all = append(all, interval{index, index})
	}
	slices.SortFunc(all, func(a, b interval) int { return a.first - b.first })
	return all
}

func (l indexList) has(index int) bool {
	i, _ := slices.BinarySearchFunc(l, index, func(v interval, index int) int { return v.last - index })
	return i < len(l) && l[i].first <= index
}

func (l indexList) size() (n int) {
	for _, v := range l {
		n += v.last - v.first + 1
	}
	return n
}

// common returns the number of indexes that both lists have.
func (l indexList) common(other indexList) (n int) {
	for len(l) > 0 && len(other) > 0 {
		overlap := min(l[0].last, other[0].last) - max(l[0].first, other[0].first) + 1
		n += max(overlap, 0)
		if l[0].last < other[0].last {
			l = l[1:]
		} else {
			other = other[1:]
		}
	}
	return n
}

// meetsSuccessPolicy reports whether a Job's successPolicy is met once further indexes have been counted.
func meetsSuccessPolicy(job *batchv1.Job, uncounted []int) bool {
	if job.Spec.SuccessPolicy == nil {
		return false
	}
	succeeded := parseIndexList(job.Status.CompletedIndexes).with(uncounted)
	return slices.ContainsFunc(job.Spec.SuccessPolicy.Rules, func(rule batchv1.SuccessPolicyRule) bool {
		candidates := succeeded
		if rule.SucceededIndexes != nil {
			candidates = parseIndexList(*rule.SucceededIndexes)
		}
		needed := candidates.size()
		if rule.SucceededCount != nil {
			needed = int(*rule.SucceededCount)
		}
		return succeeded.common(candidates) >= needed
	})
}
