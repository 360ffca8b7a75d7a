// Package columns lays out text by its width on a terminal. A Chinese character or an emoji occupies two columns, and a
// combining mark or a joiner none. The text must be printable, and have no tabs.
package columns

import (
	"strings"

	"github.com/rivo/uniseg"
)

// Padding is the space between the columns of a table.
const Padding = 2

// Width returns the number of columns that a line occupies.
func Width(line string) int { return uniseg.StringWidth(line) }

// Shorten truncates a line to a width, and marks that with an ellipsis. It never splits a composed character.
func Shorten(line string, width int) string {
	if Width(line) <= width {
		return line
	}
	return Prefix(line, width-1, Width) + "…"
}

// Prefix returns the longest beginning of a line that fits a width, given the width of each composed character.
func Prefix(line string, width int, widthOf func(character string) int) string {
	for characters := uniseg.NewGraphemes(line); characters.Next(); {
		width -= widthOf(characters.Str())
		if width < 0 {
			start, _ := characters.Positions()
			return line[:start]
		}
	}
	return line
}

// Wrap joins words into lines. The first line has at most firstWidth columns, and the others at most width. Only a
// single word can be wider.
func Wrap(words []string, firstWidth, width int) (lines []string) {
	for _, word := range words {
		last := len(lines) - 1
		limit := width
		if last == 0 {
			limit = firstWidth
		}
		if last >= 0 && Width(lines[last]+" "+word) <= limit {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

// Align returns a line for each row of a table. It pads every cell except the last one of its row.
func Align(rows [][]string) []string {
	widths := map[int]int{}
	for _, cells := range rows {
		for column, cell := range cells {
			widths[column] = max(widths[column], Width(cell))
		}
	}
	lines := make([]string, len(rows))
	for i, cells := range rows {
		var line strings.Builder
		for column, cell := range cells {
			line.WriteString(cell)
			if column < len(cells)-1 {
				line.WriteString(strings.Repeat(" ", widths[column]-Width(cell)+Padding))
			}
		}
		lines[i] = line.String()
	}
	return lines
}
