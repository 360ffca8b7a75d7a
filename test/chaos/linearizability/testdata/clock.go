package main

import (
	"time"

	"k8s.io/utils/clock"
)

// jumpingClock is the controller's.
type jumpingClock struct{ clock.PassiveClock }

// Now implements clock.PassiveClock. Since goes by the monotonic clock and needs nothing.
func (c jumpingClock) Now() time.Time { return jumped(c.PassiveClock.Now()) }
