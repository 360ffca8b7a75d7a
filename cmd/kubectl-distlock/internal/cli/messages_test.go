package cli

import (
	"bytes"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The progress line is truncated to the terminal's width.
func TestProgress_TruncatedToTerminalWidth(t *testing.T) {
	for line, want := range map[string]string{"ledger": "ledger", "ledgers": "ledger", "漢字漢字": "漢字漢", "": ""} {
		if got := Cut(line, 6); got != want {
			t.Errorf("%q is cut to %q, want %q", line, got, want)
		}
	}
}

// A message replaces the updating progress line.
func TestProgress_MessageReplacesLine(t *testing.T) {
	var screen bytes.Buffer
	m := &Messages{out: &screen}
	m.Show("waiting")
	m.Show("waiting")
	_, err := m.Write([]byte("Warning: deprecated\n"))
	fixture.Must(t, err)
	m.Show("")
	if want := "\r\x1b[Jwaiting\r\r\x1b[JWarning: deprecated\n"; screen.String() != want {
		t.Errorf("writes %q, want %q", screen.String(), want)
	}
}
