package cli

import (
	"io"
	"sync"

	"github.com/distlock-dev/distlock/internal/printable"
)

// Messages is standard error, for what people read. At a terminal it can show a line that changes,
// until something else is written. Safe for concurrent use.
type Messages struct {
	out io.Writer

	mu   sync.Mutex
	line string // that is shown; empty: none
}

// Write implements io.Writer. Whatever a cluster has put into a text stays text: nothing of it
// reaches the terminal as a command.
func (m *Messages) Write(text []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace("")
	return printable.Writer{Writer: m.out}.Write(text)
}

// Show shows a line in place of the one before, or none if it is empty. The line must fit into the
// terminal.
func (m *Messages) Show(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace(line)
}

// replace leaves the cursor where the line begins. So all of the line can be wiped, also when the
// terminal was made narrower and has broken it.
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

// Cut shortens a line to so many columns of a terminal. Characters outside of ASCII may be two wide.
func Cut(line string, columns int) string {
	for i, r := range line {
		columns--
		if r >= 0x80 {
			columns--
		}
		if columns < 0 {
			return line[:i]
		}
	}
	return line
}
