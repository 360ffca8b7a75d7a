package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

const (
	// In a burst, burstCallers goroutines each take burstTurns turns on one lock.
	burstCallers, burstTurns = 8, 2
	// maxBurstInterval and maxBurstTimeout bound the random time between bursts, and of each request.
	maxBurstInterval, maxBurstTimeout = 20 * time.Second, time.Second
)

// startBursts makes many requests with short deadlines at once, from time to time. They share writes, and
// time out outside the queue, in it and during writes.
func startBursts(ctx context.Context, o options, clientAPIs *clientAPIs, registers *registers, running *sync.WaitGroup) error {
	callers := make([]*worker, burstCallers)
	for i := range callers {
		var err error
		if callers[i], err = newWorker(o, fmt.Sprintf("%s.burst%d", o.name, i), registers); err != nil {
			return err
		}
	}
	running.Go(func() {
		for random := callers[0].rand; faults.Pause(ctx, random.Duration(maxBurstInterval)); {
			permits := random.IntN(2)
			var burst sync.WaitGroup
			for _, w := range callers {
				burst.Go(func() { w.runBurstTurns(ctx, clientAPIs.client, permits) })
			}
			burst.Wait()
		}
	})
	return nil
}

func (w *worker) runBurstTurns(ctx context.Context, client *lock.Client, permits int) {
	for range burstTurns {
		w.turn++
		r := request{name: history.TurnName(w.id, w.turn), lock: history.BurstLock, permits: permits}
		w.runRequest(ctx, r, func(ctx context.Context, r request) (hold, error) {
			h, err := client.Acquire(ctx, r.lock, append(r.options(), lock.Wait(time.Millisecond+w.rand.Duration(maxBurstTimeout)))...)
			return leased{h}, err
		})
	}
}
