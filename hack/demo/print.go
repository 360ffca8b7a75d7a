package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

var useColor = os.Getenv("NO_COLOR") == "" && isTerminal(os.Stdout)

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

func colorize(code, s string) string {
	if !useColor {
		return s
	}
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}

func bold(s string) string  { return colorize("1", s) }
func dim(s string) string   { return colorize("2", s) }
func red(s string) string   { return colorize("31", s) }
func green(s string) string { return colorize("32", s) }

// heading prints the title of a step.
func heading(s string) { fmt.Printf("\n%s\n", bold("== "+s)) }

// printNote prints an explanation.
func printNote(format string, args ...any) { fmt.Println(fmt.Sprintf(format, args...)) }

// recordEvent prints an observation with its time.
func recordEvent(format string, args ...any) {
	fmt.Printf("   %s  %s\n", dim(time.Now().Format("15:04:05.000")), fmt.Sprintf(format, args...))
}

// printGuarantee prints a guarantee that the demo has verified.
func printGuarantee(format string, args ...any) {
	fmt.Printf("   %s %s\n", green("ok"), fmt.Sprintf(format, args...))
}

func indent(s string) string {
	return "   " + strings.ReplaceAll(strings.TrimSpace(s), "\n", "\n   ")
}
