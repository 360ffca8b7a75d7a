package events

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// A long note is truncated at a character boundary.
func TestEvents_LongNoteTruncated(t *testing.T) {
	for _, before := range []string{"", "a", "ab"} {
		note := truncate(before + strings.Repeat("€", 500))
		if len(note) > 1024 || !utf8.ValidString(note) || !strings.HasSuffix(note, "€…") {
			t.Errorf("%d bytes, valid: %t, ends in %q", len(note), utf8.ValidString(note), note[len(note)-9:])
		}
	}
	if short := "DistLock ledger"; truncate(short) != short {
		t.Errorf("a short note became %q", truncate(short))
	}
}
