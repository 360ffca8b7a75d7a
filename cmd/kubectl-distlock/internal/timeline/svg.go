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
	pictureWidth = 960
	chartLeft    = 250
	chartWidth   = 500
	chartTop     = 70
	rowHeight    = 24
	barHeight    = 14
	lineHeight   = 19
	nameLength   = 34  // in terminal columns
	lineLength   = 130 // in characters
)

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
func (t Timeline) SVG(w io.Writer) error {
	var b bytes.Buffer
	answer := lines(t.Answer+" "+t.Incomplete, lineLength)
	bottom := chartTop + rowHeight*max(len(t.Entries), 1)
	height := bottom + lineHeight*len(answer) + 40
	title := fmt.Sprintf("Timeline of DistLock %s in namespace %s", printable.Line(t.Lock), printable.Line(t.Namespace))
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" role="group" aria-label="%s">`+"\n",
		pictureWidth, height, pictureWidth, height, escape(title))
	fmt.Fprintf(&b, "<title>%s</title>\n%s", escape(title), style)
	fmt.Fprintf(&b, `<rect class="distlock-page" width="%d" height="%d" rx="6"/>`+"\n", pictureWidth, height)
	label(&b, 16, 28, "distlock-title", title)
	for i, line := range answer {
		label(&b, 16, 50+i*lineHeight, "", line)
	}
	fmt.Fprintf(&b, `<g transform="translate(0 %d)">`+"\n", lineHeight*len(answer))
	t.drawAxis(&b, bottom)
	if len(t.Entries) == 0 {
		label(&b, 16, chartTop+17, "distlock-faint", "No holds or waits are recorded.")
	}
	for i, e := range t.Entries {
		t.drawRow(&b, chartTop+i*rowHeight, e)
	}
	drawLegend(&b, bottom+18)
	b.WriteString("</g>\n</svg>\n")
	_, err := w.Write(b.Bytes())
	return err
}

// drawAxis draws a line for each full minute, hour or day, with its time above it.
func (t Timeline) drawAxis(b *bytes.Buffer, bottom int) {
	step, format := tick(t.To.Sub(t.From))
	_, offset := t.To.Zone()
	zone := time.Duration(offset) * time.Second
	for at := t.From.Add(zone).Truncate(step).Add(step - zone); at.Before(t.To); at = at.Add(step) {
		x := t.x(at)
		fmt.Fprintf(b, `<line class="distlock-line" x1="%.1f" x2="%.1f" y1="%d" y2="%d"/>`+"\n", x, x, chartTop-6, bottom)
		fmt.Fprintf(b, `<text class="distlock-text distlock-faint" text-anchor="middle" x="%.1f" y="%d">%s</text>`+"\n",
			x, chartTop-12, at.In(t.To.Location()).Format(format))
	}
	days := t.To.Format("Jan 2, 2006, MST")
	if first := t.From.In(t.To.Location()).Format("Jan 2"); first != t.To.Format("Jan 2") {
		days = first + " to " + days
	}
	label(b, 16, chartTop-12, "distlock-faint", days)
}

// tick returns the interval and the time format of the axis lines.
func tick(length time.Duration) (step time.Duration, format string) {
	const most = 8
	for _, step := range []time.Duration{
		time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute,
		time.Hour, 2 * time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	} {
		switch {
		case length > most*step:
		case step < time.Minute:
			return step, time.TimeOnly
		case length > 24*time.Hour:
			return step, "Jan 2 15:04"
		default:
			return step, "15:04"
		}
	}
	const day = 24 * time.Hour
	return (length / most).Truncate(day) + day, "Jan 2"
}

// x returns the horizontal position of a time, clamped to the chart.
func (t Timeline) x(at time.Time) float64 {
	part := float64(at.Sub(t.From)) / float64(max(t.To.Sub(t.From), 1))
	return chartLeft + chartWidth*min(max(part, 0), 1)
}

// drawRow draws the wait and the hold of an entry, with its name and how long they were.
func (t Timeline) drawRow(b *bytes.Buffer, top int, e Entry) {
	sentence := escape(t.Sentence(e))
	fmt.Fprintf(b, `<g role="img" aria-label="%s"><title>%s</title>`+"\n", sentence, sentence)
	label(b, 16, top+17, "", columns.Shorten(t.rowName(e), nameLength))
	if !e.WaitingSince.IsZero() {
		t.drawBar(b, top, "distlock-wait", e.WaitingSince, firstNonZero(e.HeldSince, e.end(t.To)))
	}
	if !e.HeldSince.IsZero() {
		t.drawBar(b, top, classOf(e), e.HeldSince, firstNonZero(e.Until, t.To))
	}
	label(b, chartLeft+chartWidth+12, top+17, "distlock-faint", t.describeDurations(e))
	b.WriteString("</g>\n")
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

func (t Timeline) drawBar(b *bytes.Buffer, top int, class string, from, to time.Time) {
	x := t.x(from)
	fmt.Fprintf(b, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="%d"/>`+"\n", class, x, top+5, max(t.x(to)-x, 1.5), barHeight)
}

func drawLegend(b *bytes.Buffer, top int) {
	x := chartLeft
	for _, part := range []struct {
		class, text string
		width       int
	}{{"distlock-wait", "waited", 84}, {"distlock-hold", "held", 70}, {"distlock-lost", "failed, expired, revoked or unguarded", 290}, {"distlock-gap", "not recorded", 0}} {
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="12" height="12"/>`+"\n", part.class, x, top)
		label(b, x+18, top+11, "distlock-faint", part.text)
		x += part.width
	}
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
