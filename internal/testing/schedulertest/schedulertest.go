// Package schedulertest checks a daily example against a year of schedulers that use local time.
package schedulertest

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Zones are UTC, the zones whose summer time leaves or reaches UTC, and one on either side.
var Zones = []string{"UTC", "Europe/London", "Antarctica/Troll", "Atlantic/Azores", "Europe/Berlin", "America/New_York"}

// Starts returns 23:00 in a zone, for each day of 2027.
func Starts(tb testing.TB, zone string) []time.Time {
	tb.Helper()
	location, err := time.LoadLocation(zone)
	fixture.Must(tb, err)
	var starts []time.Time
	for day := range 365 {
		starts = append(starts, time.Date(2027, time.January, 1+day, 23, 0, 0, 0, location))
	}
	return starts
}

// Outcome is the result of the only attempt of a day.
type Outcome struct {
	Start  time.Time
	Worked bool
	Err    error
}

// Check fails the test if an attempt has succeeded without doing its work, has failed in UTC, or has failed without asking
// about the zone.
func Check(tb testing.TB, zone string, outcomes []Outcome) {
	tb.Helper()
	for _, o := range outcomes {
		switch {
		case o.Err == nil && !o.Worked:
			tb.Errorf("%s: the attempt at %s has succeeded without doing its work", zone, o.Start)
		case o.Err != nil && (zone == "UTC" || !strings.Contains(o.Err.Error(), "time zone")):
			tb.Errorf("%s: the attempt at %s has failed: %v", zone, o.Start, o.Err)
		}
	}
}
