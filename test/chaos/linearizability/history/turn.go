package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Turn is one request for a lock, and its outcome. Times come from Now, and are 0 for an event that is absent or
// unknown.
type Turn struct {
	Name     string // from TurnName
	Process  string
	Lock     string
	AllLocks string // all requested locks, if there are several
	Local    int    // the process whose local turns share one hold, or 0
	Permits  int    // 0 for an Exclusive turn
	Job      bool   // it belongs to a gated Job, whose pod learns of the grant when it runs
	Slots    []string
	Work     string // its run-once work

	Requested, Granted int64 // before the call, and after its return
	Refused            int64 // after the return of a call that was not granted the lock
	Token              int64
	// Until is the last time until which the holder could rely on its hold.
	Until int64
	// ReleaseStarted is when the release started. Gone is when the release reported that the hold no longer existed.
	ReleaseStarted, Gone int64
	// Done is when its Work succeeded. Noted is when the lock confirmed the record. Known is when the lock reported
	// the work as already done.
	Done, Noted, Known int64

	Writes []Write
}

// TurnName returns the unique name of a turn, which is also that of its LockClaim, if the worker creates one itself.
func TurnName(process string, turn int) string { return fmt.Sprint(process, "-", turn) }

// Write is one write to the resource that the lock protects.
type Write struct {
	Called, Returned        int64
	Register, Value, Before string
	Outcome                 Outcome
}

// Outcome is the outcome of a write.
type Outcome int

// Unknown means that the write may have been accepted, or may still be.
const (
	Unknown Outcome = iota
	Accepted
	Rejected
)

// EarliestEnd returns the earliest time at which the lock may be granted again: the start of the release, or the loss of the
// hold. It can precede Granted if the response was late.
func (t *Turn) EarliestEnd() int64 {
	if t.ReleaseStarted != 0 {
		return min(t.ReleaseStarted, t.Until)
	}
	return t.Until
}

// Slot returns the name under which a slot is checked as a lock. That is also its register's name, and is safe in a
// file name.
func Slot(lock, slot string) string { return lock + "-" + slot }

// Read returns the turns of all history files in a directory.
func Read(dir string) ([]*Turn, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	if err != nil {
		return nil, err
	}
	var all []*Turn
	for _, path := range files {
		turns, err := readFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, turns...)
	}
	return all, nil
}

func readFile(path string) ([]*Turn, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	process := strings.TrimSuffix(filepath.Base(path), ".jsonl")
	var turns []*Turn
	var torn error
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		if torn != nil { // only the last line of a killed process may be incomplete
			return nil, torn
		}
		var e Event
		if torn = json.Unmarshal(lines.Bytes(), &e); torn != nil {
			continue
		}
		if e.Type == Requested {
			turns = append(turns, &Turn{
				Name: TurnName(process, e.Turn), Process: process,
				Lock: e.Lock, Permits: e.Permits, Local: e.Local, Job: e.Job, Work: e.Work, Requested: e.At,
			})
		}
		if e.Turn != len(turns) {
			return nil, fmt.Errorf("turn %d after %d: %s", e.Turn, len(turns), lines.Bytes())
		}
		turns[e.Turn-1].apply(e)
	}
	return turns, lines.Err()
}

func (t *Turn) apply(e Event) {
	switch e.Type {
	case Requested:
	case Refused:
		if t.Refused = e.At; e.Reason == AlreadyDone {
			t.Known = e.At
		}
	case Granted:
		t.Granted, t.Token = e.At, e.Token
		t.Slots = strings.FieldsFunc(e.Slots, func(r rune) bool { return r == ',' })
	case Confirmed:
		t.Until = max(t.Until, e.Until)
	case WriteStarted:
		t.Writes = append(t.Writes, Write{Called: e.At, Register: e.Register, Value: e.Value})
	case Written:
		t.Writes[len(t.Writes)-1].take(e)
	case ReleaseRequested:
		if t.ReleaseStarted = e.At; e.Work != "" {
			t.Done = e.At
		}
	case Released:
		switch {
		case e.Reason == NoSuchHold:
			t.Gone = e.At
		case e.Reason == "" && t.Done != 0 && !t.Job: // a Job's success comes from its status
			t.Noted = e.At
		}
	}
}

func (w *Write) take(e Event) {
	w.Returned, w.Before = e.At, e.Before
	switch e.Reason {
	case "":
		w.Outcome = Accepted
	case StaleToken:
		w.Outcome = Rejected
	default:
		w.Returned = 0
	}
}
