package main

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestATableIsPutIntoItsPlaceAgainAndAgain(t *testing.T) {
	page := "prose\n<!-- measured: a -->\n<!-- end -->\nmore\n<!-- measured: b -->\nold\n<!-- end -->\n"
	for range 2 {
		var err error
		if page, err = put(page, "a", table{head: []string{"", "ms"}, rows: [][]string{{"x", "1.00"}}}.markdown()); err != nil {
			t.Fatal(err)
		}
	}
	want := "prose\n<!-- measured: a -->\n\n|  | ms |\n|---|--:|\n| x | 1.00 |\n\n<!-- end -->\nmore\n<!-- measured: b -->\nold\n<!-- end -->\n"
	if page != want {
		t.Errorf("got\n%s\nwant\n%s", page, want)
	}
	if _, err := put(page, "c", ""); err == nil {
		t.Error("a place that there is not: got no error")
	}
}

func TestThePageHasAPlaceForEachTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"machine", "bounds", "compared", "hot", "waiters", "locks", "holders", "jobs", "sessions", "queued", "scale", "agent", "quorum", "kills"} {
		if _, err := put(string(page), name, ""); err != nil {
			t.Error(err)
		}
	}
}

func TestWhatCouldBeUsedInsteadIsBesideItsHandover(t *testing.T) {
	r := report{
		alone: []figure{{Name: "bare-update", Label: "update", Ratio: 1}, {Name: "alone-redis", Label: "Redis", Ratio: 2}},
		handovers: []figure{
			{Name: "handover-redis", Median: 3 * time.Millisecond, Ratio: 4}, {Name: "handover-redis-floor", Ratio: 1},
		},
	}
	var rows []string
	for _, row := range r.compared().rows {
		rows = append(rows, strings.Join(row, ","))
	}
	want := "update,0.00,0.00,1.00,,, Redis,0.00,0.00,2.00,3.00,0.00,4.00 ZooKeeper, by go-zookeeper,left out,,,,,"
	if got := strings.Join(rows, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
