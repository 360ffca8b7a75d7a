package virtualtime

import (
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

// Run is synctest.Test, except that the process uses one CPU meanwhile if the race detector is on.
//
// Go 1.26 gives all timers of a bubble one race detector context. Goroutines that receive from expired
// timers in parallel corrupt it, and the process crashes: https://go.dev/issue/78156.
func Run(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector() {
		defer useOneCPU()()
	}
	synctest.Test(t, f) //nolint:forbidigo // the only caller
}

var raceDetector = sync.OnceValue(func() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
})

var oneCPU struct {
	sync.Mutex
	callers int
	before  int // GOMAXPROCS
}

// useOneCPU sets GOMAXPROCS to 1 until every caller has called restore.
func useOneCPU() (restore func()) {
	oneCPU.Lock()
	defer oneCPU.Unlock()
	oneCPU.callers++
	if oneCPU.callers == 1 {
		oneCPU.before = runtime.GOMAXPROCS(1)
	}
	return func() {
		oneCPU.Lock()
		defer oneCPU.Unlock()
		oneCPU.callers--
		if oneCPU.callers == 0 {
			runtime.GOMAXPROCS(oneCPU.before)
		}
	}
}
