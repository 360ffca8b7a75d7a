//go:build unix

package supervisor

import (
	"cmp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A process that outlives the command can still be doing its work, as a compressor behind a process
// substitution is. It therefore gets time to finish under the hold. The exception is sleep, which a heartbeat loop leaves
// behind when it is killed. It does no work, so it is not awaited unless another process remains that could continue after it.

// leftoverPoll is the polling interval for such processes, and the delay before they are reported.
const leftoverPoll = 250 * time.Millisecond

// leftovers is the state of the processes that have outlived the command.
type leftovers struct {
	since       time.Time // zero until they are found
	announced   bool
	stopped     string         // their names, once they are being stopped
	interrupted syscall.Signal // that ended the wait for them
}

// awaitLeftovers stops the processes once their time is up. It does not wait if the command was interrupted.
func (s *Supervisor) awaitLeftovers() {
	if killIfOnlySleep(append(s.otherGroups(), s.commandGroup()...)) {
		return
	}
	if s.interrupted != 0 || s.status.Signaled() {
		s.clearLeftovers()
		return
	}
	if s.leftovers.since.IsZero() {
		s.leftovers.since = time.Now()
		s.wantsTerminal = false
		s.restoreTerminal() // so that Ctrl-C ends the wait
	}
	waited := time.Since(s.leftovers.since)
	switch {
	case waited >= s.Grace:
		s.clearLeftovers()
	case waited >= leftoverPoll && !s.leftovers.announced:
		s.leftovers.announced = true
		go s.Logf("the command has exited; waiting up to %s for its background processes to finish: %s", s.Grace, s.leftoverNames())
	}
}

// leftoverNames lists the first few programs that are still running.
func (s *Supervisor) leftoverNames() string {
	const shown = 5
	names := programsIn(append(s.otherGroups(), s.pid))
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > shown {
		names = append(names[:shown], "…")
	}
	return cmp.Or(strings.Join(names, ", "), "its process group")
}
