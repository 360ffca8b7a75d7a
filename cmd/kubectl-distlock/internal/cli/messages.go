package cli

import (
	"io"
	"sync"
	"unicode"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
	"github.com/distlock-dev/distlock/internal/printable"
)

// Messages writes diagnostics to standard error. On a terminal it can also show a status line, which the next write
// replaces. It is safe for concurrent use.
type Messages struct {
	out io.Writer

	mu   sync.Mutex
	line string // the current status line, or empty
}

// Write implements io.Writer. It escapes control characters, so that text from a cluster can't control the terminal.
func (m *Messages) Write(text []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace("")
	return printable.Writer{Writer: m.out}.Write(text)
}

// Show replaces the status line, or clears it if line is empty. The line must fit the terminal.
func (m *Messages) Show(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace(line)
}

// replace leaves the cursor at the start of the line, so that the line can be erased even after a resize has wrapped
// it.
func (m *Messages) replace(line string) {
	if line == m.line {
		return
	}
	m.line = line
	if line != "" {
		line += "\r"
	}
	_, _ = io.WriteString(m.out, "\r\x1b[J"+line)
}

// Cut truncates a line to a terminal width, and never splits a composed character. Each code point beyond ASCII counts as two
// columns, so that the line also fits a terminal that composes nothing.
func Cut(line string, width int) string {
	return columns.Prefix(line, width, func(character string) (most int) {
		for _, r := range character {
			most++
			if r > unicode.MaxASCII {
				most++
			}
		}
		return most
	})
}
