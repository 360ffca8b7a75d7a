//go:build unix

package supervisor

import (
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// SIGTERMs within the window count as one, however late the supervisor reads them. Other signals are never dropped.
func TestWithoutRepeats_OnlyPromptSIGTERMIsDropped(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		signals, done := make(chan os.Signal), make(chan struct{})
		defer close(done)
		passed := withoutRepeats(signals, done)
		signals <- syscall.SIGTERM
		signals <- syscall.SIGINT
		signals <- syscall.SIGINT
		<-time.After(repeatWindow - time.Millisecond)
		signals <- syscall.SIGTERM
		<-time.After(time.Millisecond)
		signals <- syscall.SIGTERM
		synctest.Wait()
		var got []os.Signal
		for len(passed) > 0 {
			got = append(got, <-passed)
		}
		if want := []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGINT, syscall.SIGTERM}; !slices.Equal(got, want) {
			t.Errorf("passed %v, want %v", got, want)
		}
	})
}
