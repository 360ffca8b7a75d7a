package timeline

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
	"github.com/distlock-dev/distlock/internal/printable"
)

// The dimensions of the picture, in pixels.
const (
	margin     = 16
	rowPadding = 5
	barHeight  = 14
	lineHeight = 19
)

// layout is the arrangement of a picture. Text that is too long continues on the next line, because names often differ only
// at their end.
type layout struct {
	width, chartLeft, chartWidth        int // in pixels
	nameLength, titleLength, lineLength int // in terminal columns
	ticks                               int // the most lines of the axis
	// stacked puts the name, the bars and the durations of a row below each other.
	stacked bool
}

var (
	wide   = layout{width: 960, chartLeft: 250, chartWidth: 500, nameLength: 30, titleLength: 90, lineLength: 130, ticks: 8}
	narrow = layout{width: 360, chartLeft: 32, chartWidth: 296, nameLength: 44, titleLength: 33, lineLength: 44, ticks: 3, stacked: true}
)

// picture is a timeline in a layout.
type picture struct {
	Timeline
	layout
}

// style has light and dark colors. Its class names start with distlock, because the picture can be inlined in a page.
const style = `<style>
.distlock-page{fill:#ffffff}.distlock-text{fill:#1f2328;font:13px system-ui,-apple-system,"Segoe UI","DejaVu Sans",sans-serif}
.distlock-title{font-size:16px;font-weight:600}.distlock-faint{fill:#59636e}.distlock-line{stroke:#d1d9e0}
.distlock-wait{fill:#f5c26b}.distlock-hold{fill:#1a7f64}.distlock-lost{fill:#c0392b}
.distlock-gap{fill:#d1d9e0;fill-opacity:.35;stroke:#818b98;stroke-dasharray:4 3}
@media (prefers-color-scheme:dark){
.distlock-page{fill:#151b23}.distlock-text{fill:#f0f6fc}.distlock-faint{fill:#9198a1}.distlock-line{stroke:#3d444d}
.distlock-wait{fill:#b07d2b}.distlock-hold{fill:#3fb995}.distlock-lost{fill:#f0776a}
.distlock-gap{fill:#656c76;fill-opacity:.35;stroke:#9198a1}}
</style>
`

// SVG draws a timeline as a self-contained image without scripts, for a file or an HTML page. Each row has a text
// description.
func (t Timeline) SVG(w io.Writer) error { return picture{t.fromFirstEntry(), wide}.draw(w) }

// NarrowSVG is SVG for the screen of a phone.
func (t Timeline) NarrowSVG(w io.Writer) error { return picture{t.fromFirstEntry(), narrow}.draw(w) }

// fromFirstEntry returns the timeline without the time before its first hold or wait, which would only shrink the bars.
func (t Timeline) fromFirstEntry() Timeline {
	first := t.To
	for _, e := range t.Entries {
		if start := e.startTime(); e.State != Gap && !start.IsZero() && start.Before(first) {
			first = start
		}
	}
	if first.Before(t.To) {
		t.From = laterOf(t.From, first)
	}
	return t
}

func (t picture) draw(w io.Writer) error {
	var heading, rows, b bytes.Buffer
	title := fmt.Sprintf("Timeline of DistLock %s in namespace %s", printable.Line(t.Lock), printable.Line(t.Namespace))
	top := paragraph(&heading, 12, "distlock-title", title, t.titleLength)
	top = paragraph(&heading, top+3, "", t.Answer+" "+t.Incomplete, t.lineLength)
	top += 36 // for the labels of the axis
	if t.stacked {
		top += lineHeight
	}
	bottom := top
	if len(t.Entries) == 0 {
		bottom = paragraph(&rows, top, "distlock-faint", "No holds or waits are recorded.", t.lineLength)
	}
	for _, e := range t.Entries {
		bottom = t.drawRow(&rows, bottom, e)
	}
	t.drawAxis(&heading, top, bottom)
	height := t.drawLegend(&rows, bottom+18) + 10
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" role="group" aria-label="%s">`+"\n",
		t.width, height, t.width, height, escape(title))
	fmt.Fprintf(&b, "<title>%s</title>\n%s", escape(title), style)
	fmt.Fprintf(&b, `<rect class="distlock-page" width="%d" height="%d" rx="6"/>`+"\n", t.width, height)
	fmt.Fprintf(&b, "%s%s</svg>\n", &heading, &rows)
	_, err := w.Write(b.Bytes())
	return err
}

// drawAxis draws a line for each full minute, hour or day, with its time above it.
func (t picture) drawAxis(b *bytes.Buffer, top, bottom int) {
	step, format := tick(t.To.Sub(t.From), t.ticks)
	_, offset := t.To.Zone()
	zone := time.Duration(offset) * time.Second
	for at := t.From.Add(zone).Truncate(step).Add(step - zone); at.Before(t.To); at = at.Add(step) {
		x := t.x(at)
		fmt.Fprintf(b, `<line class="distlock-line" x1="%.1f" x2="%.1f" y1="%d" y2="%d"/>`+"\n", x, x, top-6, bottom)
		fmt.Fprintf(b, `<text class="distlock-text distlock-faint" text-anchor="middle" x="%.1f" y="%d">%s</text>`+"\n",
			x, top-12, at.In(t.To.Location()).Format(format))
	}
	days := t.To.Format("Jan 2, 2006, MST")
	if first := t.From.In(t.To.Location()).Format("Jan 2"); first != t.To.Format("Jan 2") {
		days = first + " to " + days
	}
	if t.stacked {
		top -= lineHeight
	}
	label(b, margin, top-12, "distlock-faint", days)
}

// tick returns the interval and the time format of the axis lines, of which there are no more than most.
func tick(length time.Duration, most int) (step time.Duration, format string) {
	for _, step := range []time.Duration{
		time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute,
		time.Hour, 2 * time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	} {
		switch {
		case length > time.Duration(most)*step:
		case step < time.Minute:
			return step, time.TimeOnly
		case length > 24*time.Hour:
			return step, "Jan 2 15:04"
		default:
			return step, "15:04"
		}
	}
	const day = 24 * time.Hour
	return (length / time.Duration(most)).Truncate(day) + day, "Jan 2"
}

// x returns the horizontal position of a time, clamped to the chart.
func (t picture) x(at time.Time) float64 {
	return float64(t.chartLeft) + float64(t.chartWidth)*t.fraction(at)
}

// fraction returns the part of the timeline that precedes a time, from 0 to 1.
func (t Timeline) fraction(at time.Time) float64 {
	part := float64(at.Sub(t.From)) / float64(max(t.To.Sub(t.From), 1))
	return min(max(part, 0), 1)
}

// drawRow draws the wait and the hold of an entry, with its name and how long they were. It returns the bottom of the row.
func (t picture) drawRow(b *bytes.Buffer, top int, e Entry) int {
	sentence := escape(t.Sentence(e))
	fmt.Fprintf(b, `<g role="img" aria-label="%s"><title>%s</title>`+"\n", sentence, sentence)
	bottom := paragraph(b, top, "", t.rowName(e), t.nameLength)
	if t.stacked {
		top = bottom
	}
	if !e.WaitingSince.IsZero() {
		t.drawBar(b, top, "distlock-wait", e.WaitingSince, firstNonZero(e.HeldSince, e.end(t.To)))
	}
	if !e.HeldSince.IsZero() {
		t.drawBar(b, top, classOf(e), e.HeldSince, firstNonZero(e.Until, t.To))
	}
	if t.stacked {
		bottom = paragraph(b, top+lineHeight, "distlock-faint", t.describeDurations(e), t.lineLength) + rowPadding
	} else {
		label(b, t.chartLeft+t.chartWidth+12, top+17, "distlock-faint", t.describeDurations(e))
	}
	b.WriteString("</g>\n")
	return bottom + rowPadding
}

func classOf(e Entry) string {
	if !e.RevokedAt.IsZero() || e.Outcome == v1alpha1.OutcomeFailed {
		return "distlock-lost"
	}
	switch e.State {
	case Gap, Unknown:
		return "distlock-gap"
	case Expired, Revoked, Unguarded:
		return "distlock-lost"
	case Waiting, Holding, Released, GaveUp, Skipped, AlreadyDone, Superseded, Deleted, SummedUp:
	}
	return "distlock-hold"
}

// describeDurations describes an entry's waiting and holding times.
func (t Timeline) describeDurations(e Entry) string {
	if e.isSeries() {
		return fmt.Sprintf("%d %s", e.Turns, predicateOf(e.Outcome).about(e.Turns))
	}
	held := "held " + formatDuration(e.Held(t.To))
	if e.Outcome == v1alpha1.OutcomeFailed || e.Outcome == v1alpha1.OutcomeYielded {
		held = strings.ToLower(string(e.Outcome)) + " after " + formatDuration(e.Held(t.To))
	}
	switch e.State {
	case Gap:
		return formatDuration(e.Held(t.To))
	case Waiting:
		if e.WaitingSince.IsZero() {
			return "waiting"
		}
		return "waiting for " + formatDuration(e.Waited(t.To))
	case GaveUp, Skipped:
		held = "gave up"
	case AlreadyDone:
		held = "already done"
	case Superseded:
		held = "superseded"
	case Deleted:
		return "deleted while waiting"
	case Unguarded:
		return "ran " + formatDuration(e.Held(t.To)) + " without the lock"
	case Unknown:
		held = "end not known"
	case SummedUp:
		return "longest " + e.longest()
	case Holding, Released, Expired, Revoked:
	}
	if !e.FinishedAt.IsZero() {
		return "ran " + formatDuration(e.FinishedAt.Sub(e.HeldSince)) + ", " + held
	}
	if waited := e.Waited(t.To); waited >= time.Second {
		return "waited " + formatDuration(waited) + ", " + held
	}
	return held
}

func (t picture) drawBar(b *bytes.Buffer, top int, class string, from, to time.Time) {
	x := t.x(from)
	fmt.Fprintf(b, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="%d"/>`+"\n", class, x, top+rowPadding, max(t.x(to)-x, 1.5), barHeight)
}

// drawLegend returns the bottom of the legend.
func (t picture) drawLegend(b *bytes.Buffer, top int) int {
	x := t.chartLeft
	for _, part := range []struct {
		class, text string
		width       int
	}{{"distlock-wait", "waited", 84}, {"distlock-hold", "held", 70}, {"distlock-lost", "failed, expired, revoked or unguarded", 290}, {"distlock-gap", "not recorded", 110}} {
		if x+part.width > t.width {
			x = t.chartLeft
			top += lineHeight
		}
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="12" height="12"/>`+"\n", part.class, x, top)
		label(b, x+18, top+11, "distlock-faint", part.text)
		x += part.width
	}
	return top + 12
}

// paragraph draws text in lines of up to length columns, and returns its bottom.
func paragraph(b *bytes.Buffer, top int, class, text string, length int) int {
	for _, words := range lines(text, length) {
		for _, line := range breakWord(words, length) {
			label(b, margin, top+17, class, line)
			top += lineHeight
		}
	}
	return top
}

// breakWord splits a word that exceeds a width, after a hyphen if possible.
func breakWord(word string, width int) (parts []string) {
	for columns.Width(word) > width {
		part := columns.Prefix(word, width, columns.Width)
		if hyphen := strings.LastIndex(part, "-"); hyphen > 0 {
			part = part[:hyphen+1]
		}
		if part == "" { // one character is wider than the line
			break
		}
		parts = append(parts, part)
		word = word[len(part):]
	}
	return append(parts, word)
}

func label(b *bytes.Buffer, x, y int, class, text string) {
	fmt.Fprintf(b, `<text class="distlock-text %s" x="%d" y="%d">%s</text>`+"\n", class, x, y, escape(text))
}

// escape escapes text for XML or HTML.
func escape(s string) string {
	var b bytes.Buffer
	_ = xml.EscapeText(&b, []byte(s)) // writing to a buffer can't fail
	return b.String()
}
