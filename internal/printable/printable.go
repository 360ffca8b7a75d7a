// Package printable escapes text from the cluster, so that a terminal displays it instead of acting
// on it. Escapes have the form \u001b, which keeps JSON valid and unchanged in meaning.
package printable

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// ordinaryText matches what belongs to ordinary text, although unicode.IsPrint rejects it: the spaces beyond ASCII, the
// non-joiner and the joiner, and the flag of a region such as Scotland. Outside such a flag, tag characters could hide a text.
// The web UI has the same exceptions in dom.js.
var ordinaryText = regexp.MustCompile(`[^\P{Zs} ]|[\x{200C}\x{200D}]|\x{1F3F4}[\x{E0030}-\x{E0039}\x{E0061}-\x{E007A}]{3,7}\x{E007F}`)

// Line escapes control characters, including tabs and line breaks, and invisible ones such as bidirectional overrides. It
// keeps the spaces and joiners of all scripts, and composed emoji.
func Line(text string) string { return escape(text, "") }

// Quote is strconv.Quote, except that it keeps every character that Line keeps. Use it instead of %q for people's text.
func Quote(text string) string {
	return `"` + replaceOthers(text, func(part string) string {
		quoted := strconv.Quote(part)
		return quoted[1 : len(quoted)-1]
	}) + `"`
}

// Words splits a text at ASCII white space. Unlike strings.Fields, it leaves other spaces in place, such as a no-break space.
func Words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r <= unicode.MaxASCII && unicode.IsSpace(r) })
}

// Writer escapes everything written to it as Line does, except tabs and line feeds.
type Writer struct{ io.Writer }

// Write implements io.Writer. p must not end inside a character.
func (w Writer) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.Writer, escape(string(p), "\t\n"))
	return len(p), err
}

func escape(text, except string) string {
	return replaceOthers(text, func(part string) string { return escapeUnprintable(part, except) })
}

// replaceOthers replaces the parts of a text that ordinaryText does not match.
func replaceOthers(text string, replace func(string) string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return replace(text)
	}
	var b strings.Builder
	done := 0
	for _, match := range ordinaryText.FindAllStringIndex(text, -1) {
		b.WriteString(replace(text[done:match[0]]))
		b.WriteString(text[match[0]:match[1]])
		done = match[1]
	}
	b.WriteString(replace(text[done:]))
	return b.String()
}

func escapeUnprintable(text, except string) string {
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
