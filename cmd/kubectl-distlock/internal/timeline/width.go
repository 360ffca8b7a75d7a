package timeline

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// padding is the space between the columns of the text table.
const padding = 2

func columnWidth(rows [][]string, column int) (width int) {
	for _, cells := range rows {
		width = max(width, utf8.RuneCountInString(cells[column]))
	}
	return width
}

func tableWidth(rows [][]string) (width int) {
	for column := range rows[0] {
		width += columnWidth(rows, column) + padding
	}
	return width - padding
}

// removeColumn removes the column that has a header in the first row.
func removeColumn(rows [][]string, header string) {
	column := slices.Index(rows[0], header)
	for i := range rows {
		rows[i] = slices.Delete(rows[i], column, column+1)
	}
}

// wrap breaks the lines that exceed a width at their spaces, and indents the continuations.
func wrap(text string, columns int) string {
	const continuation = "    "
	all := strings.Split(text, "\n")
	for i, line := range all {
		if utf8.RuneCountInString(line) > columns {
			indent := strings.TrimSuffix(line, strings.TrimLeft(line, " "))
			all[i] = indent + strings.Join(lines(line, columns-len(continuation)), "\n"+continuation)
		}
	}
	return strings.Join(all, "\n")
}
