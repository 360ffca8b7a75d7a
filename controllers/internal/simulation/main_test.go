package simulation

import (
	"runtime/debug"
	"testing"
)

// TestMain lets the garbage collector run rarely, because a simulation allocates much and keeps little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	m.Run()
}
