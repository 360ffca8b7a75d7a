package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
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

// labelWidth is the width of the first column, which is aligned to the left.
const labelWidth = 70

func (r report) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, _ = fmt.Fprintln(w, r.facts())
	for _, t := range r.tables() {
		_, _ = fmt.Fprintf(w, "\n[%s]\n", t.name)
		for _, row := range append([][]string{t.head}, t.rows...) {
			_, _ = fmt.Fprintf(w, "%-*s\t%s\t\n", labelWidth, row[0], strings.Join(row[1:], "\t"))
		}
	}
	return w.Flush()
}

// markdown returns the table as Markdown.
func (t table) markdown() string {
	var b strings.Builder
	jobBacklog := func(cells []string) { _, _ = fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	jobBacklog(t.head)
	_, _ = fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(t.head)-1))
	for _, row := range t.rows {
		jobBacklog(row)
	}
	return b.String()
}

// documented names the tables that the docs include. The others are only printed.
var documented = []string{"kueue", "compared", "operations", "gate", "large", "namespaces"}

// document writes the tables into their places in the docs.
func (r report) document() error {
	tree, err := assets.Root()
	if err != nil {
		return err
	}
	docs := filepath.Join(tree, "docs", "reference")
	if err := replaceSectionInFile(filepath.Join(docs, "performance.md"), "machine", r.facts()+"\n"); err != nil {
		return err
	}
	for _, t := range r.tables() {
		if !slices.Contains(documented, t.name) {
			continue
		}
		if err := replaceSectionInFile(filepath.Join(docs, "performance.md"), t.name, t.markdown()); err != nil {
			return err
		}
	}
	return nil
}

// replaceSectionInFile replaces the text between a pair of markers in a file.
func replaceSectionInFile(file, place, content string) error {
	before, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	after, err := replaceSection(string(before), place, content)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(after), 0o644)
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
