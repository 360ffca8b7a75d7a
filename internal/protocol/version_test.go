package protocol

import "testing"

// A version that cannot be ordered is an error, and never a large number that would outrank the others.
func TestParseVersion_OnlyIntegers(t *testing.T) {
	if version, err := ParseVersion("412"); version != 412 || err != nil {
		t.Errorf("412 is parsed as %d, %v", version, err)
	}
	for _, bad := range []string{"", "abc", "9223372036854775808"} {
		if version, err := ParseVersion(bad); version != 0 || err == nil {
			t.Errorf("%q is parsed as %d, %v, want zero and an error", bad, version, err)
		}
	}
}
