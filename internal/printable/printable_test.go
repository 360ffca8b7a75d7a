package printable

import (
	"slices"
	"strconv"
	"testing"
)

const scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"

// The spaces and joiners of any script, and composed emoji, appear as typed.
func TestEscape_OrdinaryText(t *testing.T) {
	for name, text := range map[string]string{
		"Japanese space":        "負荷\u3000試験",
		"no-break space":        "10\u00a0h",
		"narrow no-break space": "10\u202fh",
		"Persian":               "می\u200cخواهم",
		"joined emoji":          "\U0001f469\u200d\U0001f4bb",
		"emoji with a selector": "\u2764\ufe0f\u200d\U0001f525",
		"flag of a region":      scotland,
	} {
		if line, quoted := Line(text), Quote(text); line != text || quoted != `"`+text+`"` {
			t.Errorf("%s: got %+q and %+q", name, line, quoted)
		}
	}
}

// What can control a terminal, reorder a line or hide a text stays escaped, also next to ordinary text.
func TestEscape_UnsafeText(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[31m\n":                     `\u001b[31m\u000a`,
		"\u009b\u0085":                   `\u009b\u0085`,
		"\u202e\u2066\u200f\u061c":       `\u202e\u2066\u200f\u061c`,
		"\u2028\u2029\u200b\ufeff":       `\u2028\u2029\u200b\ufeff`,
		"a\U000e0067\U000e007f":          `a\udb40\udc67\udb40\udc7f`,
		scotland + "\U000e0067":          scotland + `\udb40\udc67`,
		"\x1b\u3000\u202e\u200d\x07 end": `\u001b` + "\u3000" + `\u202e` + "\u200d" + `\u0007 end`,
	} {
		if got := Line(text); got != want {
			t.Errorf("%+q: got %+q, want %+q", text, got, want)
		}
	}
}

// A quoted text can't end its own quotation, and reads back unchanged.
func TestQuote_RoundTrip(t *testing.T) {
	for _, text := range []string{"", `a" \`, "\"\u3000\\\u00a0\"", "\xff\u200d\x1b\u202e\n"} {
		quoted := Quote(text)
		if got, err := strconv.Unquote(quoted); err != nil || got != text || Line(quoted) != quoted {
			t.Errorf("%+q is quoted as %+q: %v", text, quoted, err)
		}
	}
}

// Only ASCII white space separates words.
func TestWords_KeepsOtherSpaces(t *testing.T) {
	if got, want := Words(" 10\u00a0h \n a\u3000b"), []string{"10\u00a0h", "a\u3000b"}; !slices.Equal(got, want) {
		t.Errorf("got %+q, want %+q", got, want)
	}
}
