package cli

import (
	"fmt"
	"strings"
)

// ExitCodesAnnotation is the annotation of a cobra command that has the section Exit codes of its help.
const ExitCodesAnnotation = "exit-codes"

// ExitCodes returns the annotations of a subcommand that has exit codes of its own.
func ExitCodes(format string, codes ...any) map[string]string {
	return map[string]string{ExitCodesAnnotation: indent(fmt.Sprintf(format, codes...))}
}

// Examples indents examples for the help text.
func Examples(text string) string { return indent(text) }

func indent(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		b.WriteString("  " + strings.TrimSpace(line) + "\n")
	}
	return strings.TrimRight(b.String(), "\n")
}
