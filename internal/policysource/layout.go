package policysource

// cel-go prints an expression on one line, or wraps it without indentation. This file indents that line, so that an operator
// can audit an installed policy. It only replaces or adds white space outside of strings.

import "strings"

const (
	lineWidth = 120
	// shortGroup is the length up to which the text between brackets stays on their line.
	shortGroup = 50
	indentStep = "  "

	// In an outline, these stand for a byte within brackets, and for a byte of a string outside of brackets.
	nestedByte = '\x00'
	stringByte = '"'
)

// operatorLevels lists the operators in front of which a line can break, from the weakest to the strongest.
var operatorLevels = [][]string{{" ? ", " : "}, {" || "}, {" && "}, {" == ", " != ", " <= ", " < ", " >= ", " > ", " in "}, {" + "}}

// layout breaks a one-line expression at its weakest separators. The result continues a line that has the given indentation.
func layout(text, indent string) string {
	if len(indent)+len(text) <= lineWidth {
		return text
	}
	if items := splitAt(text, []string{", "}); len(items) > 1 {
		return layoutItems(items, indent)
	}
	for _, separators := range operatorLevels {
		if operands := splitAt(text, separators); len(operands) > 1 {
			return layoutOperands(operands, indent)
		}
	}
	return layoutGroups(text, indent)
}

// layoutItems puts as many arguments or list items on a line as fit.
func layoutItems(items []string, indent string) string {
	var lines []string
	for _, item := range items {
		last := len(lines) - 1
		if last >= 0 && len(indent)+len(lines[last])+len(item) < lineWidth {
			lines[last] += " " + item
		} else {
			lines = append(lines, layout(item, indent))
		}
	}
	return strings.Join(lines, "\n"+indent)
}

// layoutOperands puts each operand on its own line.
func layoutOperands(operands []string, indent string) string {
	var lines []string
	for _, operand := range operands {
		lines = append(lines, layout(operand, indent+indentStep))
	}
	return strings.Join(lines, "\n"+indent)
}

// layoutGroups begins a new line after each bracket that encloses a long text.
func layoutGroups(text, indent string) string {
	shape := outline(text)
	inner := indent + indentStep
	var result strings.Builder
	for start := 0; start < len(text); {
		nested := len(shape[start:]) - len(strings.TrimLeft(shape[start:], string(nestedByte)))
		end := start + max(nested, 1)
		if nested > shortGroup {
			result.WriteString("\n" + inner + layout(text[start:end], inner))
		} else {
			result.WriteString(text[start:end])
		}
		start = end
	}
	return result.String()
}

// splitAt splits a text at the first space of each separator that is outside of brackets and strings.
func splitAt(text string, separators []string) (parts []string) {
	shape := outline(text)
	start := 0
	for i := range len(shape) {
		for _, separator := range separators {
			space := i + strings.Index(separator, " ")
			if space > start && strings.HasPrefix(shape[i:], separator) {
				parts = append(parts, text[start:space])
				start = space + 1
			}
		}
	}
	return append(parts, text[start:])
}

// outline returns a text of the same length, in which the contents of brackets and strings are masked. cel-go prints
// every string in double quotes.
func outline(text string) string {
	shape := []byte(text)
	depth := 0
	inString, escaped := false, false
	for i, c := range []byte(text) {
		if !inString && strings.IndexByte(")]}", c) >= 0 {
			depth--
		}
		if depth > 0 {
			shape[i] = nestedByte
		} else if inString {
			shape[i] = stringByte
		}
		if !inString && strings.IndexByte("([{", c) >= 0 {
			depth++
		}
		if c == '"' && !escaped {
			inString = !inString
		}
		escaped = c == '\\' && !escaped
	}
	return string(shape)
}
