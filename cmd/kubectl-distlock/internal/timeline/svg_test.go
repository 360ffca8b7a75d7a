package timeline

import (
	"encoding/xml"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// With DISTLOCK_TEST_SVG=FILE, this test also writes the image to that file.
func TestRender_SVGHasDescription(t *testing.T) {
	all := sampleTimeline()
	all.Answer = "Job/invoices-29381180 waited. " + strings.Repeat("While it waited, the lock was held by Job/export-29381180. ", 4)
	svg := printed(t, all.SVG)
	for _, want := range []string{
		"<title>Timeline of DistLock ledger in namespace billing</title>",
		`aria-label="Job/invoices-29381180 waited for 39m59s from 03:00:01, and held the lock from 03:40:00 to 03:52:00, for 12m (released)"`,
		"Holds from 00:00:00 to 01:10:00 were not recorded", "412 holds from 04:00:00 to 04:01:00, the longest by worker-1, for 2s",
		"Job/now waited for 10m from 07:00:00, and has held the lock since 07:10:00, for 50m", "LockClaim/patient has waited since 07:20:00, for 40m",
	} {
		if !strings.Contains(svg, want) {
			t.Errorf("does not contain %q:\n%s", want, svg)
		}
	}
	for _, outside := range []string{"href", "url(", "@import", "src="} {
		if strings.Contains(svg, outside) {
			t.Errorf("needs something else: %s", outside)
		}
	}
	if file := os.Getenv("DISTLOCK_TEST_SVG"); file != "" {
		fixture.Must(t, os.WriteFile(file, []byte(svg), 0o600))
	}
}

// In both layouts, the title is complete, and rows whose names differ only at their end can be told apart.
func TestRender_SVGKeepsLongNames(t *testing.T) {
	all := Timeline{Namespace: "billing-of-the-european-customers", Lock: strings.Repeat("reconciliation-", 7) + "eu", From: start, To: after(time.Hour)}
	for _, run := range []string{"29985301", "29985302"} {
		all.Entries = append(all.Entries, Entry{Holder: "Job/nightly-customer-invoice-reconciliation-eu-" + run, State: Waiting, WaitingSince: start})
	}
	for l, render := range map[layout]func(io.Writer) error{wide: all.SVG, narrow: all.NarrowSVG} {
		var picture struct {
			Labels []string `xml:"text"`
			Rows   []string `xml:"g>text"`
		}
		fixture.Must(t, xml.Unmarshal([]byte(printed(t, render)), &picture))
		drawn := strings.Join(append(picture.Labels, picture.Rows...), "")
		for _, want := range []string{all.Lock, all.Namespace, all.Entries[0].Holder, all.Entries[1].Holder} {
			if !strings.Contains(drawn, want) {
				t.Errorf("at %d pixels, the labels lack %s: %s", l.width, want, drawn)
			}
		}
		for _, line := range picture.Labels {
			if len(line) > max(l.titleLength, len("failed, expired, revoked or unguarded")) {
				t.Errorf("at %d pixels, this does not fit: %s", l.width, line)
			}
		}
	}
}

// The axis begins at the first hold or wait, so that a recent hold of an old lock is no hairline.
func TestRender_SVGBeginsAtFirstEntry(t *testing.T) {
	all := Timeline{From: after(-24 * time.Hour), To: at(10).Time, Entries: []Entry{
		{State: Gap, HeldSince: after(-24 * time.Hour), Until: start},
		{Holder: "Job/a", State: Released, HeldSince: start, Until: at(5).Time},
	}}
	if svg := printed(t, all.SVG); !regexp.MustCompile(`class="distlock-hold" x="250.0" y="\d+" width="250.0"`).MatchString(svg) {
		t.Errorf("the hold does not fill the first half of the chart:\n%s", svg)
	}
}
