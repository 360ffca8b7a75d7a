// Package history records and reads the events of a run, in one file per process.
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

// EventType is the type of an event.
type EventType string

// A turn is requested, and granted or denied. The holder then checks its hold, writes, and releases the lock.
const (
	Requested        EventType = "asks"     // sets Lock, Permits, Job, Local and Work
	Granted          EventType = "granted"  // with Token and Slots
	Refused          EventType = "refused"  // Why
	Confirmed        EventType = "sure"     // Until
	WriteStarted     EventType = "writes"   // Value to Register
	Written          EventType = "written"  // sets Before, or Why on failure
	ReleaseRequested EventType = "releases" // sets Work if it has succeeded
	Released         EventType = "released" // or else Why
)

// These errors are definite. After any other error, the operation may have taken effect, or may still do so.
const (
	StaleToken  = "the token is stale"    // Written
	NoSuchHold  = "there is no such hold" // Released
	AlreadyDone = "the work is done"      // Refused
)

// Event is one line of a history file. The last calls of a killed process have no result.
type Event struct {
	// At is the time, from Now: before a call, or after its return.
	At   int64     `json:"at"`
	Type EventType `json:"what"`
	// Turn is the one-based number of the turn within its process.
	Turn int `json:"turn"`

	// Lock is the name of the lock, or a comma-separated list.
	Lock string `json:"lock,omitempty"`
	// Permits is the number of permits of a Shared turn, or 0 for an Exclusive one.
	Permits int `json:"permits,omitempty"`
	// Job marks the turn of a gated Job, whose pod learns of the grant only when it runs.
	Job   bool  `json:"job,omitempty"`
	Token int64 `json:"token,omitempty"`
	// Local is the ID of the process whose local turns share one hold, or 0.
	Local int `json:"local,omitempty"`
	// Slots lists the granted slots, separated by commas.
	Slots string `json:"slots,omitempty"`
	// Work is the name of work that must succeed only once.
	Work string `json:"work,omitempty"`
	// Until is the end of the hold's validity, as the holder computed it.
	Until int64 `json:"until,omitempty"`
	// Register is the target of a write, Value is its unique value, and Before is the value that it replaced.
	Register string `json:"register,omitempty"`
	Value    string `json:"value,omitempty"`
	Before   string `json:"before,omitempty"`
	Reason   string `json:"why,omitempty"`
}

// Now returns the machine's monotonic time in nanoseconds, which all processes share.
func Now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err) // there is always one
	}
	return t.Nano()
}

// Recorder writes the file of a process. It is safe for concurrent use.
type Recorder struct {
	// Incarnation counts the restarts of the process with this name, starting at 1.
	Incarnation int

	mu   sync.Mutex
	file *os.File
}

// NewRecorder creates a history file in dir. A restarted process gets a new file.
func NewRecorder(dir, name string) (*Recorder, error) {
	for life := 1; ; life++ {
		file, err := os.OpenFile(filepath.Join(dir, fmt.Sprintf("%s-%d.jsonl", name, life)), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return &Recorder{Incarnation: life, file: file}, err
		}
	}
}

// Record writes an event, with the current time by default. It panics on a write error, because an incomplete history
// proves nothing.
func (r *Recorder) Record(e Event) {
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
