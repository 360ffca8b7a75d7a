package columns

import (
	"slices"
	"testing"
)

const technologist = "\U0001f469\u200d\U0001f4bb"

// Cells are padded by their width, not by their number of code points.
func TestAlign_WideAndComposedCharacters(t *testing.T) {
	got := Align([][]string{{"Name", "Mode"}, {"田中太郎", "a"}, {technologist, "b"}, {"Rene\u0301", "c"}})
	want := []string{"Name      Mode", "田中太郎  a", technologist + "        b", "Rene\u0301      c"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A shortened line fits its width, and ends with a whole character.
func TestShorten_WholeCharacters(t *testing.T) {
	for line, want := range map[string]string{
		"ledger": "ledger", "ledgers": "ledge…", "負荷試験": "負荷…", "abc" + technologist + "de": "abc" + technologist + "…", "abcd" + technologist + "e": "abcd…",
	} {
		if got := Shorten(line, 6); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}
