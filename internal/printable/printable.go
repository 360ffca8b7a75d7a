// Package printable escapes text from the cluster, so that a terminal displays it instead of acting
// on it. Escapes have the form \u001b, which keeps JSON valid and unchanged in meaning.
package printable

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Line escapes every character that is not printable, including tabs and line breaks.
func Line(text string) string { return escape(text, "") }

// Writer escapes everything written to it, except tabs and line feeds.
type Writer struct{ io.Writer }

// Write implements io.Writer. p must not end inside a character.
func (w Writer) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.Writer, escape(string(p), "\t\n"))
	return len(p), err
}

func escape(text, except string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) || strings.ContainsRune(except, r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
