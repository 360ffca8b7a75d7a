// Package history has what the processes of a run write down while they take turns, each
// into a file of its own. It also reads these files afterwards.
package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// What says what happened.
type What string

// A process asks for a turn, and is granted it or not. During the turn, it checks now and
// then that it still holds the lock, and writes. In the end, it releases the lock.
const (
	Asks     What = "asks"     // for Lock, with Permits, as Job or not, as Local or not, to do Work
	Granted  What = "granted"  // with Token and Slots
	Refused  What = "refused"  // Why
	Sure     What = "sure"     // Until
	Writes   What = "writes"   // Value to Register
	Written  What = "written"  // over Before; or else Why
	Releases What = "releases" // with Work if that has succeeded
	Released What = "released" // or else Why
)

// These are the reasons for which something certainly did not happen. After any other
// error, it may have happened, or may still happen.
const (
	Stale = "the token is stale"    // Written
	Taken = "there is no such hold" // Released
	Known = "the work is done"      // Refused
)

// Event is one line of a file. If a process is killed, the end of its last calls is
// missing. Nobody knows what became of them.
type Event struct {
	// At is the time, from Now: before a call, or after its return.
	At   int64 `json:"at"`
	What What  `json:"what"`
	// Turn is the number of the turn in its process, from 1.
	Turn int `json:"turn"`

	// Lock is the name of the lock. If they are several, they are separated by commas.
	Lock string `json:"lock,omitempty"`
	// Permits is the number of permits of a Shared turn; 0: the turn is Exclusive.
	Permits int `json:"permits,omitempty"`
	// Job: a gated Job asked for the turn. Its pod learns of the grant when it runs.
	Job   bool  `json:"job,omitempty"`
	Token int64 `json:"token,omitempty"`
	// Local is the id of the process whose goroutines pass one hold on; 0: they don't.
	Local int `json:"local,omitempty"`
	// Slots has the names of the slots that the holder got, separated by commas.
	Slots string `json:"slots,omitempty"`
	// Work is the name of work that must succeed only once.
	Work string `json:"work,omitempty"`
	// Until is the time until which the holder may rely on its hold, according to the
	// holder itself.
	Until int64 `json:"until,omitempty"`
	// Register is what was written to. Value is what was written. No two values are the same. Before is the value that it
	// replaced.
	Register string `json:"register,omitempty"`
	Value    string `json:"value,omitempty"`
	Before   string `json:"before,omitempty"`
	Why      string `json:"why,omitempty"`
}

// Now returns the time on the machine's monotonic clock, in nanoseconds. It is the same for
// all processes, and nobody can set it.
func Now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err) // there is always one
	}
	return t.Nano()
}

// Recorder writes the file of a process. It is safe for concurrent use.
type Recorder struct {
	// Life is the number of the process among those with the same name, from 1.
	Life int

	mu   sync.Mutex
	file *os.File
}

// NewRecorder begins a file in dir. If a process was killed and comes back under its name,
// it is another process, and gets another file.
func NewRecorder(dir, name string) (*Recorder, error) {
	for life := 1; ; life++ {
		file, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("%s-%d.jsonl", name, life)), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return &Recorder{Life: life, file: file}, err
		}
	}
}

// Note writes an event. Its time is now, unless the event has one. If Note can't write, it
// panics, because an incomplete history proves nothing.
func (r *Recorder) Note(e Event) {
	if e.At == 0 {
		e.At = Now()
	}
	line, err := json.Marshal(e)
	if err != nil {
		panic(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, err := r.file.Write(append(line, '\n')); err != nil {
		panic(fmt.Sprintf("writing the history: %v", err))
	}
}
