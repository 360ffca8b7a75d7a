package main

import (
	"os"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Putting a table into the page is repeatable.
func TestTable_InsertionIsIdempotent(t *testing.T) {
	page := "prose\n<!-- measured: a -->\n<!-- end -->\nmore\n<!-- measured: b -->\nold\n<!-- end -->\n"
	for range 2 {
		var err error
		if page, err = replaceSection(page, "a", table{head: []string{"", "ms"}, rows: [][]string{{"x", "1.00"}}}.markdown()); err != nil {
			t.Fatal(err)
		}
	}
	want := "prose\n<!-- measured: a -->\n\n|  | ms |\n|---|--:|\n| x | 1.00 |\n\n<!-- end -->\nmore\n<!-- measured: b -->\nold\n<!-- end -->\n"
	if page != want {
		t.Errorf("got\n%s\nwant\n%s", page, want)
	}
	if _, err := replaceSection(page, "c", ""); err == nil {
		t.Error("a place that there is not: got no error")
	}
}

// The performance page has a marker for each table.
func TestTable_PageHasEachMarker(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/performance.md")
	fixture.Must(t, err)
	for _, name := range append([]string{"machine"}, documented...) {
		if _, err := replaceSection(string(page), name, ""); err != nil {
			t.Error(err)
		}
	}
}

// Each lock has one row with the results of all phases.
func TestTable_OneRowPerLock(t *testing.T) {
	r := resultsOf(map[string]float64{
		"acquire": 1, "alone-redis": 0.5, "handover-redis": 3, "hot-0s-redis": 100, "hot-1ms-turns": 700, "longest-1ms-turns": 1500, "fsync-alone-etcd": 9,
	})
	var rows []string
	for _, row := range r.locksTable("", "").rows {
		rows = append(rows, strings.Join(row, ","))
	}
	want := "Redis with redsync,0.5,3.0,100,, DistLock, batched by LocalTurns(100ms),,,,700,1.5"
	if got := strings.Join(rows, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
