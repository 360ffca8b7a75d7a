// Package guard finds out whether two processes on a node ever worked under the same lock
// at the same time. It asks the kernel, and not the API.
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

// These are the notes about a process.
const (
	Began   = "began"   // it began, and was alone
	Overlap = "overlap" // it began while another one was working
	Told    = "told"    // it was told to end
	Ended   = "ended"   // it ended by itself; a killed process writes nothing
)

// LogFile is the name of the log file.
const LogFile = "log"

// bootTime is CLOCK_BOOTTIME on Linux, where the containers run.
const bootTime = 7

// Entry is one line of the log.
type Entry struct {
	What string
	// At is the time since the machine was started, as in /proc/uptime. All containers on
	// the machine have this clock.
	At    time.Duration
	Lock  string
	Token int64
	// Who is the name of the pod.
	Who string
}

// Guard is a process that is working. When it ends, even if it is killed, the kernel
// releases its file lock.
type Guard struct {
	dir   string
	alone *os.File
	entry Entry
}

// Enter begins work under a lock. All processes that do so share the folder. If another
// process is working, Enter doesn't fail: it notes this, and both go on, as they would on a
// real cluster.
func Enter(dir, lock, who string, token int64) (*Guard, error) {
	alone, err := os.OpenFile(filepath.Join(dir, "alone-"+lock), os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return nil, err
	}
	g := &Guard{dir: dir, alone: alone, entry: Entry{Lock: lock, Who: who, Token: token}}
	what := Began
	err = syscall.Flock(int(alone.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		what, err = Overlap, nil
	}
	if err = errors.Join(err, g.Note(what)); err != nil {
		return nil, errors.Join(err, alone.Close())
	}
	return g, nil
}

// Note writes a line to the log. Others may write at the same time.
func (g *Guard) Note(what string) error {
	var now unix.Timespec
	if err := unix.ClockGettime(bootTime, &now); err != nil {
		return err
	}
	e := g.entry
	e.What, e.At = what, time.Duration(now.Nano())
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
	return errors.Join(g.Note(Ended), g.alone.Close())
}

// Runs returns how many processes have begun to work with this token of a lock.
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
		if e.Lock == lock && e.Token == token && (e.What == Began || e.What == Overlap) {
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
