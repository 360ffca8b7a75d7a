package timeline

import (
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
)

func columnWidth(rows [][]string, column int) (width int) {
	for _, cells := range rows {
		width = max(width, columns.Width(cells[column]))
	}
	return width
}

func tableWidth(rows [][]string) (width int) {
	for column := range rows[0] {
		width += columnWidth(rows, column) + columns.Padding
	}
	return width - columns.Padding
}

// removeColumn removes the column that has a header in the first row.
func removeColumn(rows [][]string, header string) {
	column := slices.Index(rows[0], header)
	for i := range rows {
		rows[i] = slices.Delete(rows[i], column, column+1)
	}
}

// wrap breaks the lines that exceed a width at their spaces, and indents the continuations.
func wrap(text string, width int) string {
	const continuation = "    "
	all := strings.Split(text, "\n")
	for i, line := range all {
		if columns.Width(line) > width {
			indent := strings.TrimSuffix(line, strings.TrimLeft(line, " "))
			all[i] = indent + strings.Join(lines(line, width-len(continuation)), "\n"+continuation)
		}
	}
	return strings.Join(all, "\n")
}
