package main

import (
	"testing"
	"time"
)

// The idle usage is scaled to the measured period before it is subtracted.
func TestUsage_Above(t *testing.T) {
	turn := usage{period: 10 * time.Second, cpu: 600, writes: 105, allocated: 3000}
	idle := usage{period: 5 * time.Second, cpu: 50, writes: 2.5, allocated: 500}

	got := turn.plus(turn).above(idle)

	if want := (usage{period: 20 * time.Second, cpu: 1000, writes: 200, allocated: 4000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
