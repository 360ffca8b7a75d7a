package virtualtime

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// With synctest.Test instead of Run, the race detector crashes in this test.
func TestTimers_ConcurrentReceive(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	Run(t, func(t *testing.T) {
		var receivers sync.WaitGroup
		for range 8 {
			receivers.Go(func() {
				for range 50_000 {
					<-time.After(0)
				}
			})
		}
		receivers.Wait()
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the bubble, want %d", after, before)
	}
}
