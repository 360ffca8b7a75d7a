package main

import (
	"time"

	"k8s.io/utils/clock"
)

// jumpingClock is the controller's adjustable clock.
type jumpingClock struct{ clock.PassiveClock }

// Now implements clock.PassiveClock. Since uses the monotonic clock, and needs no change.
func (c jumpingClock) Now() time.Time { return jumped(c.PassiveClock.Now()) }
