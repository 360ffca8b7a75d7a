// Package faults provides fault injection for tests: seeded randomness, a failing proxy, and programs that are killed
// and restarted.
package faults

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Rand is a seeded random number generator. It is safe for concurrent use.
type Rand struct {
	mu   sync.Mutex
	rand *rand.Rand
}

// NewRand returns an independent generator for one stream of a seed.
func NewRand(seed, stream uint64) *Rand { return &Rand{rand: rand.New(rand.NewPCG(seed, stream))} }

// IntN returns a number from 0 to n-1.
func (d *Rand) IntN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.IntN(n)
}

// OneIn returns true once in n times.
func (d *Rand) OneIn(n int) bool { return d.IntN(n) == 0 }

// Duration returns a duration below upTo.
func (d *Rand) Duration(upTo time.Duration) time.Duration { return time.Duration(d.IntN(int(upTo))) }

// SlowWrite returns the time that a replicated etcd on network disks adds to a write. With the 3 ms of a local
// control plane, a write then takes 15 to 40 ms, and one in a hundred takes 300 ms.
func SlowWrite(random interface{ IntN(n int) int }) time.Duration {
	if random.IntN(100) == 0 {
		return 297 * time.Millisecond
	}
	return 12*time.Millisecond + time.Duration(random.IntN(int(25*time.Millisecond)))
}

// Pause waits. It returns false if ctx has ended.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
