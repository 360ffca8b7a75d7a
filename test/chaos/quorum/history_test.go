package quorum_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// held is a period in which a program relied on its hold, in Unix nanoseconds on a shared clock.
type held struct{ token, from, until int64 }

// checkRecords returns the violations in all programs' records, and the number of holds.
func checkRecords(records ...string) (wrong []string, turns int) {
	var all []held
	for _, of := range records {
		mine := map[int64]int{} // by token
		for line := range strings.Lines(of) {
			var h held
			switch n, _ := fmt.Sscanf(line, "held %d %d %d", &h.token, &h.from, &h.until); {
			case strings.HasPrefix(line, "refused"):
				wrong = append(wrong, "while it held the lock, the resource had seen a later token: "+strings.TrimSpace(line))
			case n < 3: // truncated by a kill, or an error
			case h.until <= h.from: // it stood still until its hold was over
			default:
				if at, ok := mine[h.token]; ok {
					all[at] = h
					continue
				}
				mine[h.token] = len(all)
				all = append(all, h)
			}
		}
	}
	slices.SortFunc(all, func(a, b held) int { return cmp.Compare(a.from, b.from) })
	for i := 1; i < len(all); i++ {
		if before, h := all[i-1], all[i]; h.from < before.until || h.token <= before.token {
			wrong = append(wrong, fmt.Sprintf("%+v after %+v", h, before))
		}
	}
	return wrong, len(all)
}

// The checker finds violations in a history.
func TestChecker_FindsViolations(t *testing.T) {
	for name, c := range map[string]struct {
		records []string
		wrong   int
	}{
		"sequential":        {[]string{"held 5 10 20\nheld 5 10 30\nheld 9 50 60\n", "held 7 30 40\n# \"lost\"\n"}, 0},
		"at the same time":  {[]string{"held 5 10 20\nheld 5 10 30\n", "held 7 29 40\n"}, 1},
		"a lower token":     {[]string{"held 7 10 20\n", "held 5 30 40\n"}, 1},
		"the same token":    {[]string{"held 7 10 20\n", "held 7 30 40\n"}, 1},
		"refused":           {[]string{"held 7 10 20\nrefused 7\n"}, 1},
		"frozen until late": {[]string{"held 5 40 20\n", "held 7 30 50\n"}, 0},
		"killed at a note":  {[]string{"held 5 10 20\nheld 5 1", "held 7 30 50\n"}, 0},
	} {
		if wrong, _ := checkRecords(c.records...); len(wrong) != c.wrong {
			t.Errorf("%s: %v", name, wrong)
		}
	}
}
