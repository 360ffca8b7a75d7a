package columns

import (
	"slices"
	"testing"
)

const technologist = "\U0001f469\u200d\U0001f4bb"

// A line is filled up to its width in columns, and a word that is too wide gets its own line.
func TestWrap_FillsEachLine(t *testing.T) {
	got := Wrap([]string{"ab", "c", "田中", "de", "unbreakable", "f"}, 4, 7)
	want := []string{"ab c", "田中 de", "unbreakable", "f"}
	if !slices.Equal(got, want) {
		t.Errorf("the lines are %q, want %q", got, want)
	}
}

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
