package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Turn is one request for a lock, and what became of it. Times are those of Now; 0: it did
// not happen, or nobody knows.
type Turn struct {
	Process string
	Lock    string
	With    string // all the locks that it wants, if they are several; else empty
	Local   int    // the process whose goroutines pass one hold on; 0: they don't
	Permits int    // the number of permits of a Shared turn; 0: it is Exclusive
	Job     bool   // it belongs to a gated Job, whose pod learns of the grant when it runs
	Slots   []string
	Work    string // what it does must succeed only once

	Asked, Granted int64 // before the call, and after its return
	Refused        int64 // after the return of a call that was not granted the lock
	Token          int64
	// Until is the last time until which the holder could rely on its hold.
	Until int64
	// Given is when the holder began to release the lock. Gone is when it was told that
	// there was nothing to release.
	Given, Gone int64
	// Done is when its Work had succeeded. Noted is when it was told that the lock remembers
	// that. Known is when it was told that the work had been done before.
	Done, Noted, Known int64

	Writes []Write
}

// Write is one write to what the lock guards.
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

// Over returns the time from which another one may have the lock: the holder had begun to
// release it, or could no longer rely on its hold. If the answer came too late, this may be
// before Granted.
func (t *Turn) Over() int64 {
	if t.Given != 0 {
		return min(t.Given, t.Until)
	}
	return t.Until
}

// Slot returns the name of a slot as a lock of its own. It is also the name of a register, and
// can be part of a file's name.
func Slot(lock, slot string) string { return lock + "-" + slot }

// Read returns the turns of all files in a folder.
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
		if e.What == Asks {
			turns = append(turns, &Turn{Process: process, Lock: e.Lock, Permits: e.Permits, Local: e.Local, Job: e.Job, Work: e.Work, Asked: e.At})
		}
		if e.Turn != len(turns) {
			return nil, fmt.Errorf("turn %d after %d: %s", e.Turn, len(turns), lines.Bytes())
		}
		turns[e.Turn-1].take(e)
	}
	return turns, lines.Err()
}

func (t *Turn) take(e Event) {
	switch e.What {
	case Asks:
	case Refused:
		if t.Refused = e.At; e.Why == Known {
			t.Known = e.At
		}
	case Granted:
		t.Granted, t.Token = e.At, e.Token
		t.Slots = strings.FieldsFunc(e.Slots, func(r rune) bool { return r == ',' })
	case Sure:
		t.Until = max(t.Until, e.Until)
	case Writes:
		t.Writes = append(t.Writes, Write{Called: e.At, Register: e.Register, Value: e.Value})
	case Written:
		t.Writes[len(t.Writes)-1].take(e)
	case Releases:
		if t.Given = e.At; e.Work != "" {
			t.Done = e.At
		}
	case Released:
		switch {
		case e.Why == Taken:
			t.Gone = e.At
		case e.Why == "" && t.Done != 0 && !t.Job: // a Job's own status says whether it has succeeded
			t.Noted = e.At
		}
	}
}

func (w *Write) take(e Event) {
	w.Returned, w.Before = e.At, e.Before
	switch e.Why {
	case "":
		w.Outcome = Accepted
	case Stale:
		w.Outcome = Rejected
	default:
		w.Returned = 0
	}
}
