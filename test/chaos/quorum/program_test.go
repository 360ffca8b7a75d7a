package quorum_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/lock"
)

// With this variable, the test binary repeatedly acquires a quorum lock. Its value is the directory of the shared
// resource. The arguments are the lock's name, the record file, and the kubeconfigs.
const programVariable = "DISTLOCK_TEST_QUORUM"

// lease is short, so that holds often expire.
const lease = 4 * time.Second

func runProgram(dir string) error {
	name, file, kubeconfigs := os.Args[1], os.Args[2], os.Args[3:]
	log, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	q, _, err := connect(kubeconfigs)
	if err != nil {
		return err
	}
	work := &worker{resource: filepath.Join(dir, "resource"), log: log}
	for {
		if err := q.Do(context.Background(), name, work.runCriticalSection, lock.Lease(lease)); err != nil {
			_, _ = fmt.Fprintf(log, "# %q\n", err.Error())
			faults.Pause(context.Background(), 100*time.Millisecond)
		}
	}
}

// worker writes to a resource under the lock, and records how long its hold was valid.
type worker struct {
	resource string
	log      *os.File
}

func (w *worker) runCriticalSection(ctx context.Context, h *lock.QuorumHold) error {
	began := time.Now()
	note := func(until time.Time) error {
		_, err := fmt.Fprintln(w.log, "held", h.Token(), began.UnixNano(), until.UnixNano())
		return err
	}
	lasts := time.Duration(rand.Int64N(int64(time.Second)))
	if rand.IntN(4) == 0 {
		lasts *= 8 // and the hold is renewed meanwhile
	}
	for ; ctx.Err() == nil && time.Since(began) < lasts; faults.Pause(ctx, 10*time.Millisecond) {
		if err := note(h.ValidUntil()); err != nil {
			return err
		}
		accepted, err := fencedWrite(w.resource, h.Token())
		if err != nil {
			return err
		}
		if !accepted && ctx.Err() == nil && time.Now().Before(h.ValidUntil()) {
			if _, err := fmt.Fprintln(w.log, "refused", h.Token()); err != nil {
				return err
			}
		}
	}
	if now := time.Now(); now.Before(h.ValidUntil()) { // else the last note stands
		return note(now)
	}
	return nil
}

// fencedWrite writes to a resource that refuses a lower token than it has seen.
func fencedWrite(resource string, token int64) (accepted bool, err error) {
	f, err := os.OpenFile(resource, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return false, err
	}
	var last int64
	content, err := os.ReadFile(resource)
	if err != nil {
		return false, err
	}
	_, _ = fmt.Sscan(string(content), &last) // it is empty at first
	if token < last {
		return false, nil
	}
	_, err = f.WriteAt(fmt.Appendf(nil, "%20d", token), 0)
	return err == nil, err
}

// program is a worker process at its own site.
type program struct {
	*process.Process
	*site
	arguments []string
	dir, log  string
}

func newProgram(t *testing.T, dir, name string, number int) *program {
	t.Helper()
	p := &program{site: newSite(t), dir: dir, log: filepath.Join(dir, fmt.Sprint("log-", number))}
	p.arguments = append([]string{name, p.log}, p.kubeconfigs[:]...)
	p.start(t)
	t.Cleanup(func() { p.Kill() })
	return p
}

func (p *program) start(t *testing.T) {
	t.Helper()
	self, err := os.Executable()
	fixture.Must(t, err)
	cmd := exec.Command(self, p.arguments...)
	cmd.Env, cmd.Stderr = append(os.Environ(), programVariable+"="+p.dir), os.Stderr
	p.Process, err = process.Start(cmd)
	fixture.Must(t, err)
}

// records returns the program's records.
func (p *program) records(t *testing.T) string {
	t.Helper()
	content, err := os.ReadFile(p.log)
	if os.IsNotExist(err) {
		return ""
	}
	fixture.Must(t, err)
	return string(content)
}

// holdCount returns the number of the program's holds.
func (p *program) holdCount(t *testing.T) int {
	t.Helper()
	held := map[string]bool{}
	for line := range strings.Lines(p.records(t)) {
		if fields := strings.Fields(line); len(fields) == 4 && fields[0] == "held" {
			held[fields[1]] = true
		}
	}
	return len(held)
}
