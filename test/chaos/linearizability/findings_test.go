package linearizability

import "testing"

// The last line of a failed run names its most serious finding.
func TestFindings_MostSeriousIsReported(t *testing.T) {
	for want, f := range map[string]findings{
		"": {},
		"no safety violation, only a missed time bound (2): late": {timing: []string{"late", "later"}},
		"no safety violation, but no progress (1): a hold":        {timing: []string{"late"}, progress: []string{"a hold"}},
		"incomplete check (1): timeout":                           {timing: []string{"late"}, incomplete: []string{"timeout"}},
		"SAFETY VIOLATION (1): overlap":                           {timing: []string{"late"}, safety: []string{"overlap\ndetails"}},
	} {
		if got := f.verdict(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
