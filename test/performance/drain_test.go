package main

import (
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A drain's traffic is counted per waiter.
func TestDrain_TrafficPerWaiter(t *testing.T) {
	got := map[string]float64{}
	for _, m := range measuresOf([]drained{
		{waiters: 100, rate: 50, referenceRate: 100, events: 100, cpuTimes: cpuTimes{0, 0, 40 * time.Millisecond}, requests: map[string]int{"clients PUT distlocks/status": 101}},
		{waiters: 100, rate: 70, referenceRate: 100, events: 102, requests: map[string]int{"clients PUT distlocks/status": 101, "clients PUT distlocks/status (409)": 1}},
	}) {
		got[m.Name] = m.Value
	}
	want := map[string]float64{
		"drain-100": 0.6, "drain-100-events": 1.01,
		"drain-100-cpu-the-api-server": 0, "drain-100-cpu-etcd": 0, "drain-100-cpu-the-controller": 0.2, "drain-100-cpu-the-clients": 0,
		"drain-100-clients-put-distlocks-status": 1.01, "drain-100-clients-put-distlocks-status-409": 0.005,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Every watch event is counted, however it arrives.
func TestWatchCounter_CountsEveryEvent(t *testing.T) {
	stream := strings.Repeat("{\"type\":\"MODIFIED\",\"object\":{}}\n", 5)
	for size := 1; size <= len(stream); size++ {
		var events atomic.Int64
		body := countingBody{io.NopCloser(strings.NewReader(stream)), &events}
		for buffer := make([]byte, size); ; {
			if _, err := body.Read(buffer); err != nil {
				break
			}
		}
		if events.Load() != 5 {
			t.Fatalf("%d bytes at a time: got %d events, want 5", size, events.Load())
		}
	}
}

// The phases that measure the Go client share a testbed.
func TestPhases_ClientPhasesShareTestbed(t *testing.T) {
	got := groupByTestbed([]string{"rounds", "idle", "client", "drain"})
	want := [][]string{{"rounds"}, {"idle"}, {"client", "drain"}}
	if !slices.EqualFunc(got, want, slices.Equal[[]string]) {
		t.Errorf("got %v, want %v", got, want)
	}
}
