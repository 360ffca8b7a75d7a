//go:build unix

package supervisor

import (
	"os"
	"syscall"
	"time"
)

// repeatWindow is how long SIGTERMs count as one. timeout(1) signals its child and then its own process group. The kernel
// merges those two for a program that has no supervisor, and many programs abort at a second SIGTERM.
const repeatWindow = 100 * time.Millisecond

// withoutRepeats passes signals on until done is closed, except for a repeated SIGTERM. It has its own goroutine, so that
// the time that the supervisor spends on the first signal does not count.
func withoutRepeats(signals <-chan os.Signal, done <-chan struct{}) <-chan os.Signal {
	passed := make(chan os.Signal, lastSignal)
	go func() {
		var lastSIGTERM time.Time
		for {
			var sig os.Signal
			select {
			case sig = <-signals:
			case <-done:
				return
			}
			if sig == syscall.SIGTERM {
				if time.Since(lastSIGTERM) < repeatWindow {
					continue
				}
				lastSIGTERM = time.Now()
			}
			select {
			case passed <- sig:
			case <-done:
				return
			}
		}
	}()
	return passed
}
