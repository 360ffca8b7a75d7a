// Package faults provides fault injection for tests: seeded randomness, a failing proxy, and programs that are killed
// and restarted.
package faults

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Dice is a seeded random number generator. It is safe for concurrent use.
type Dice struct {
	mu   sync.Mutex
	rand *rand.Rand
}

// NewDice returns an independent generator for one stream of a seed.
func NewDice(seed, stream uint64) *Dice { return &Dice{rand: rand.New(rand.NewPCG(seed, stream))} }

// UpTo returns a number from 0 to n-1.
func (d *Dice) UpTo(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.IntN(n)
}

// OneIn returns true once in n times.
func (d *Dice) OneIn(n int) bool { return d.UpTo(n) == 0 }

// Duration returns a duration below upTo.
func (d *Dice) Duration(upTo time.Duration) time.Duration { return time.Duration(d.UpTo(int(upTo))) }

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
