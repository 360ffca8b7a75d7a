package timeline

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/printable"
)

// Bounds of the text table's flexible columns, in characters.
const (
	maxBarLength  = 40
	minBarLength  = 10
	minNameLength = 12
)

// Text prints a timeline as a table with a chart.
func (t Timeline) Text(w io.Writer) error { return t.TextWithin(w, 0) }

// TextWithin is Text for a terminal with this many columns. Zero means no limit.
func (t Timeline) TextWithin(w io.Writer, width int) error {
	width = cmp.Or(width, math.MaxInt)
	var b bytes.Buffer
	fmt.Fprintf(&b, "DistLock %s in namespace %s, %s\n", printable.Line(t.Lock), printable.Line(t.Namespace), t.Period())
	if t.Answer != "" {
		b.WriteString(t.Answer + "\n")
	}
	if len(t.Entries) == 0 {
		b.WriteString("No holds or waits are recorded.\n")
	} else {
		t.writeTable(&b, width)
	}
	for _, e := range t.Entries {
		endedWithoutAnswer := (!e.FinishedAt.IsZero() || e.isSeries()) && t.Answer == ""
		switch {
		case e.State == Unguarded || endedWithoutAnswer:
			b.WriteString(t.Sentence(e) + ".\n")
		case e.Attribution != v1alpha1.Attribution{}:
			began := t.clockTime(firstNonZero(e.HeldSince, e.WaitingSince))
			fmt.Fprintf(&b, "%s from %s, %s - %s\n", e.objectName(), began, e.State, attribution.Text(e.Attribution))
		}
	}
	if t.Incomplete != "" {
		b.WriteString(t.Incomplete + "\n")
	}
	if len(t.Notes) > 0 {
		b.WriteString("\nEvents:\n")
	}
	for _, n := range t.Notes {
		fmt.Fprintf(&b, "  %s  %s  %s: %s\n", t.clockTime(n.Time), n.Reason, printable.Line(n.About), printable.Line(n.Text))
	}
	_, err := io.WriteString(w, wrap(b.String(), width))
	return err
}

// Period returns the start and the end of a timeline, with its time zone.
func (t Timeline) Period() string {
	return "from " + t.From.In(t.To.Location()).Format(time.DateTime) + " to " + t.To.Format(time.DateTime+" MST")
}

// Table returns the entries as a narrow table, without the tokens and the chart.
func (t Timeline) Table() (header []string, rows [][]string) {
	for _, e := range t.Entries {
		waited, held := t.durations(e)
		rows = append(rows, []string{e.holderName(), t.clockTime(e.startTime()), waited, held, e.outcome()})
	}
	return []string{"Name", "From", "Waited", "Held", "State"}, rows
}

// durations returns how long an entry has waited and held the lock, or "" where that does not apply.
func (t Timeline) durations(e Entry) (waited, held string) {
	if !e.WaitingSince.IsZero() && e.State != Deleted && !e.isSeries() {
		waited = formatDuration(e.Waited(t.To))
	}
	if !e.HeldSince.IsZero() && (e.State != Unknown || !e.Until.IsZero()) {
		held = formatDuration(e.Held(t.To))
	}
	switch {
	case e.State == SummedUp:
		held = upperBound(e.longest())
	case e.State == Unknown && held != "":
		held = upperBound(held)
	}
	return waited, held
}

// writeTable fits the table to a width. It gives up, in this order: most of the chart, the tokens, the queuing times,
// the rest of the chart, and the ends of long names.
func (t Timeline) writeTable(b *bytes.Buffer, width int) {
	rows := make([][]string, 0, 1+len(t.Entries))
	rows = append(rows, []string{"NAME", "QUEUED", "WAITED", "ACQUIRED", "HELD", "STATE", "TOKEN"})
	for _, e := range t.Entries {
		waited, held := t.durations(e)
		token := ""
		if e.Token > 0 {
			token = fmt.Sprint(e.Token)
		}
		rows = append(rows, []string{t.tableName(e), t.clockTime(e.WaitingSince), waited, t.clockTime(e.HeldSince), held, e.outcome(), token})
	}
	barLength := func() int { return min(width-tableWidth(rows)-columns.Padding-len("||"), maxBarLength) }
	for _, optional := range []string{"TOKEN", "QUEUED"} {
		if barLength() < minBarLength {
			removeColumn(rows, optional)
		}
	}
	if length := barLength(); length >= minBarLength {
		b.WriteString("In the chart, . is waiting, # is holding, and ? was not recorded.\n")
		rows[0] = append(rows[0], "|"+strings.Repeat("-", length)+"|")
		for i, e := range t.Entries {
			rows[i+1] = append(rows[i+1], "|"+t.bar(e, length)+"|")
		}
	}
	excess := max(tableWidth(rows)-width, 0)
	nameLength := max(columnWidth(rows, 0)-excess, minNameLength)
	b.WriteString("\n")
	for _, cells := range rows {
		cells[0] = columns.Shorten(cells[0], nameLength)
	}
	for _, line := range columns.Align(rows) {
		b.WriteString(line + "\n")
	}
}

// tableName shortens a row's name if it includes a reason, which a later line repeats.
func (t Timeline) tableName(e Entry) string {
	const length = 44
	if e.Attribution.Reason == "" {
		return t.rowName(e)
	}
	return columns.Shorten(t.rowName(e), length)
}

// upperBound marks a duration as an upper bound, with the prefix <=.
func upperBound(length string) string { return "<=" + strings.TrimPrefix(length, "<") }

// bar draws an entry with characters.
func (t Timeline) bar(e Entry, length int) string {
	b := bytes.Repeat([]byte{' '}, length)
	draw := func(from, to time.Time, with byte) {
		first := t.column(from, length)
		for i := first; i <= max(first, t.column(to, length)); i++ {
			b[i] = with
		}
	}
	if !e.WaitingSince.IsZero() {
		draw(e.WaitingSince, firstNonZero(e.HeldSince, e.end(t.To)), '.')
	}
	switch {
	case e.HeldSince.IsZero():
	case e.State == Gap || e.State == Unknown:
		draw(e.HeldSince, firstNonZero(e.Until, t.To), '?')
	case e.State == Unguarded:
		draw(e.HeldSince, firstNonZero(e.Until, t.To), '!')
	default:
		draw(e.HeldSince, firstNonZero(e.Until, t.To), '#')
	}
	return string(b)
}

func (t Timeline) column(at time.Time, length int) int {
	return min(int(t.fraction(at)*float64(length)), length-1)
}

// JSON prints a timeline as JSON. Control characters are escaped, so it is safe for terminals.
func (t Timeline) JSON(w io.Writer) error {
	if t.Entries == nil {
		t.Entries = []Entry{} // an empty list instead of null
	}
	encoder := json.NewEncoder(printable.Writer{Writer: w})
	encoder.SetIndent("", "  ")
	return encoder.Encode(t)
}
