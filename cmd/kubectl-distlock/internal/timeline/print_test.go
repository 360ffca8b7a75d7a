package timeline

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var start = time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC)

func after(d time.Duration) time.Time { return start.Add(d) }

// hostileName is a name with characters that a terminal or browser would interpret.
const hostileName = "<script>alert('1')</script>\x1b[31m\u202e\"&\U000e0041"

func sampleTimeline() Timeline {
	const h, m, s = time.Hour, time.Minute, time.Second
	return Timeline{Namespace: "billing", Lock: "ledger", From: start, To: after(8 * h), Entries: []Entry{
		{State: Gap, HeldSince: start, Until: after(70 * m)},
		{Holder: "Job/export-29381180", State: Released, WaitingSince: after(3 * h), HeldSince: after(3*h + 2*s), Until: after(3*h + 39*m + 58*s), Token: 3411},
		{Holder: "Job/invoices-29381180", State: Released, WaitingSince: after(3*h + s), HeldSince: after(3*h + 40*m), Until: after(3*h + 52*m), Token: 3502},
		{Holder: "worker-1", State: SummedUp, HeldSince: after(4 * h), Until: after(4*h + m), Turns: 412, LongestSeconds: 2.5},
		{Holder: hostileName, State: Expired, WaitingSince: after(5 * h), HeldSince: after(5*h + 10*m), Until: after(5*h + 20*m), Token: 4000},
		{Holder: "Job/lost", State: Unknown, HeldSince: after(5*h + 30*m), Until: after(6*h + 20*m), Token: 4100},
		{Holder: "Job/now", State: Holding, WaitingSince: after(7 * h), HeldSince: after(7*h + 10*m), Token: 5000},
		{Holder: "LockClaim/patient", State: Waiting, WaitingSince: after(7*h + 20*m)},
	}, Notes: []Note{{Time: after(h), About: hostileName, Reason: "LockHeldUp", Text: hostileName}}}
}

func printed(t *testing.T, render func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	fixture.Must(t, render(&b))
	return b.String()
}

// The text says who held the lock while a Job waited.
func TestRender_TextNamesHolders(t *testing.T) {
	text := printed(t, sampleTimeline().Text)
	for _, want := range []string{
		"DistLock ledger in namespace billing, from 2026-12-22 00:00:00 to 2026-12-22 08:00:00 UTC",
		"Job/export-29381180 03:00:00 2s 03:00:02 39m56s Released 3411 | #### |",
		"Job/invoices-29381180 03:00:01 39m59s 03:40:00 12m Released 3502 | ...## |",
		"(not recorded) 00:00:00 1h10m Gap |?????? |",
		"(412 holds) worker-1 04:00:00 <=2s SummedUp", "<=50m Unknown 4100", "LockClaim/patient 07:20:00 40m Waiting",
	} {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("does not contain %q:\n%s", want, text)
		}
	}
}

// Unusual names are escaped.
func TestRender_EscapesNames(t *testing.T) {
	all := sampleTimeline()
	all.Lock = hostileName
	text, svg, object := printed(t, all.Text), printed(t, all.SVG), printed(t, all.JSON)
	for format, s := range map[string]string{"text": text, "SVG": svg, "JSON": object} {
		if strings.ContainsAny(s, "\x1b\u202e\U000e0041") {
			t.Errorf("%s has characters that a terminal acts on:\n%q", format, s)
		}
	}
	if strings.Contains(svg, "<script") {
		t.Errorf("the picture has a script:\n%s", svg)
	}
	for d := xml.NewDecoder(strings.NewReader(svg)); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatalf("not XML: %v\n%s", err, svg)
		}
	}
	var back Timeline
	if err := json.Unmarshal([]byte(object), &back); err != nil || back.Lock != hostileName || back.Entries[4].Holder != hostileName {
		t.Errorf("JSON changes the name to %q: %v", back.Lock, err)
	}
}

// Times may come from clocks that differ.
func TestRender_NoNegativeDurations(t *testing.T) {
	e := Entry{Holder: "a", State: Released, WaitingSince: after(3 * time.Hour), HeldSince: after(2 * time.Hour), Until: after(time.Hour)}
	all := Timeline{From: start, To: after(8 * time.Hour), Entries: []Entry{e, {}, {State: Holding, HeldSince: after(9 * time.Hour)}}}
	if e.Waited(all.To) != 0 || e.Held(all.To) != 0 {
		t.Errorf("waited %s, held %s", e.Waited(all.To), e.Held(all.To))
	}
	if text, svg := printed(t, all.Text), printed(t, all.SVG); strings.Contains(text, "-1h") || strings.Contains(svg, `width="-`) || strings.Contains(svg, "NaN") {
		t.Errorf("negative:\n%s\n%s", text, svg)
	}
}

// A lock that was never used has a timeline.
func TestRender_UnusedLock(t *testing.T) {
	for _, render := range []func(io.Writer) error{Timeline{From: start, To: start}.Text, Timeline{}.SVG} {
		if s := printed(t, render); !strings.Contains(s, "No holds or waits are recorded") {
			t.Error(s)
		}
	}
	if s := printed(t, Timeline{}.JSON); !strings.Contains(s, `"entries": []`) {
		t.Error(s)
	}
}

// No line exceeds the terminal, and each entry stays on one line.
func TestText_FitsWidth(t *testing.T) {
	for _, name := range []string{"Job/invoices-29972640", "Job/" + strings.Repeat("long", 15)} {
		all := Timeline{Namespace: "billing", Lock: "ledger", From: start, To: at(100).Time}
		all.Entries = []Entry{{Holder: name, State: Released, WaitingSince: start, HeldSince: at(10).Time, Until: at(20).Time, Token: 123456789}}
		for columns := 60; columns <= 160; columns++ {
			text := printed(t, func(w io.Writer) error { return all.TextWithin(w, columns) })
			for line := range strings.SplitSeq(text, "\n") {
				if utf8.RuneCountInString(line) > columns || strings.HasPrefix(line, "Job/") != strings.Contains(line, "Released") {
					t.Fatalf("in %d columns:\n%s", columns, text)
				}
			}
		}
	}
}
