// Package guard detects whether two processes on a node worked under the same lock concurrently. It relies on the
// kernel, not on the API.
package guard

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The events of a process.
const (
	Started  = "began"    // it started without an overlap
	Overlap  = "overlap"  // it started while another was working
	Signaled = "signaled" // it received SIGTERM
	Ended    = "ended"    // it exited; a killed process writes nothing
)

// LogFile is the name of the log file.
const LogFile = "log"

// bootTime is CLOCK_BOOTTIME on Linux, where the containers run.
const bootTime = 7

// Entry is one line of the log.
type Entry struct {
	Event string
	// At is the machine's uptime, which all its containers share.
	At    time.Duration
	Lock  string
	Token int64
	// Pod is the name of the pod.
	Pod string
}

// Guard represents a working process. The kernel releases its file lock when it exits or is killed.
type Guard struct {
	dir      string
	lockFile *os.File
	entry    Entry
}

// Enter starts work under a lock, in a directory that all its processes share. An overlap is recorded but not
// prevented, as on a real cluster.
func Enter(dir, lock, who string, token int64) (*Guard, error) {
	alone, err := os.OpenFile(filepath.Join(dir, "alone-"+lock), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return nil, err
	}
	g := &Guard{dir: dir, lockFile: alone, entry: Entry{Lock: lock, Pod: who, Token: token}}
	what := Started
	err = syscall.Flock(int(alone.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		what, err = Overlap, nil
	}
	if err = errors.Join(err, g.Record(what)); err != nil {
		return nil, errors.Join(err, alone.Close())
	}
	return g, nil
}

// Record appends a line to the log. It is safe across processes.
func (g *Guard) Record(what string) error {
	var now unix.Timespec
	if err := unix.ClockGettime(bootTime, &now); err != nil {
		return err
	}
	e := g.entry
	e.Event, e.At = what, time.Duration(now.Nano())
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(g.dir, LogFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	_, err = log.Write(append(line, '\n'))
	return errors.Join(err, log.Close())
}

// Leave ends the work.
func (g *Guard) Leave() error {
	return errors.Join(g.Record(Ended), g.lockFile.Close())
}

// Runs returns the number of processes that have started under this lock and token.
func Runs(dir, lock string, token int64) (n int, err error) {
	log, err := os.Open(filepath.Join(dir, LogFile))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { _ = log.Close() }()
	entries, err := Read(log)
	for _, e := range entries {
		if e.Lock == lock && e.Token == token && (e.Event == Started || e.Event == Overlap) {
			n++
		}
	}
	return n, err
}

// Read reads a log.
func Read(r io.Reader) ([]Entry, error) {
	var entries []Entry
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		var e Entry
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return entries, fmt.Errorf("%q: %w", lines.Text(), err)
		}
		entries = append(entries, e)
	}
	return entries, lines.Err()
}
