package virtualtime

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// With synctest.Test instead of Run, the race detector crashes in this test. Of the tools' tests, only the _Slow and
// _Weekly ones run with the race detector.
func TestTimers_ConcurrentReceive_Slow(t *testing.T) {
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
