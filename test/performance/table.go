package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// table is a printed table. The first column is text, and the others are numbers.
type table struct {
	name string // the name of its marker in the docs
	head []string
	rows [][]string
}

// add appends a row, unless all its cells are empty.
func (t *table) add(label string, cells ...string) {
	if strings.Join(cells, "") != "" {
		t.rows = append(t.rows, append([]string{label}, cells...))
	}
}

// number formats a figure. The result is empty if the figure was not measured.
func number(v float64, decimals int) string {
	if math.IsNaN(v) {
		return ""
	}
	return strconv.FormatFloat(v, 'f', decimals, 64)
}

// measure is a figure with its own unit.
type measure struct {
	label string
	value float64
	unit  string
}

func measureTable(name string, all []measure) table {
	t := table{name: name, head: []string{"Measure", "Value", "Unit"}}
	for _, m := range all {
		if !math.IsNaN(m.value) {
			t.add(m.label, number(m.value, 2), m.unit)
		}
	}
	return t
}

func printTables(out io.Writer, machine string, tables []table) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, machine)
	for _, t := range tables {
		_, _ = fmt.Fprintf(w, "\n[%s]\n", t.name)
		for _, row := range append([][]string{t.head}, t.rows...) {
			_, _ = fmt.Fprintln(w, strings.Join(row, "\t"))
		}
	}
	return w.Flush()
}

// markdown returns the table as Markdown.
func (t table) markdown() string {
	var b strings.Builder
	line := func(cells []string) { _, _ = fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	line(t.head)
	_, _ = fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(t.head)-1))
	for _, row := range t.rows {
		line(row)
	}
	return b.String()
}

// documented names the tables that the docs include. The others are only printed.
var documented = []string{"kueue", "compared", "operations", "gate", "large", "namespaces"}

// document writes the machine's description and the tables into the performance page.
func document(machine string, tables []table) error {
	tree, err := assets.Root()
	if err != nil {
		return err
	}
	file := filepath.Join(tree, "docs", "reference", "performance.md")
	before, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	page, err := replaceSection(string(before), "machine", machine+"\n")
	for _, t := range tables {
		if err == nil && slices.Contains(documented, t.name) {
			page, err = replaceSection(page, t.name, t.markdown())
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(page), 0o644)
}

// replaceSection replaces the text between a pair of markers.
func replaceSection(text, place, content string) (string, error) {
	begin, end := fmt.Sprintf("<!-- measured: %s -->\n", place), "<!-- end -->"
	before, rest, ok := strings.Cut(text, begin)
	_, after, ended := strings.Cut(rest, end)
	if !ok || !ended {
		return "", fmt.Errorf("the page has no place for %q", place)
	}
	return before + begin + "\n" + content + "\n" + end + after, nil
}
