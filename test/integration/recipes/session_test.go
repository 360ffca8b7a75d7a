//go:build linux

package recipes

import (
	"context"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// session is the process ID of a stage's shell, which leads a session. The stage's processes stay in that session even
// if the shell exits, or if they get their own process group.
type session int

// processes returns the session's processes that have not exited.
func (s session) processes() (ids []int) {
	entries, _ := os.ReadDir("/proc") // it exists on Linux
	for _, entry := range entries {
		id, err := strconv.Atoi(entry.Name())
		if err == nil && s.includes(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s session) includes(id int) bool {
	itsSession, _, errno := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(id), 0, 0)
	if errno != 0 || session(itsSession) != s {
		return false
	}
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(id) + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// terminateShell sends SIGTERM to the shell alone, as a container runtime does.
func (s session) terminateShell() {
	if s.includes(int(s)) {
		_ = syscall.Kill(int(s), syscall.SIGTERM) // it may have exited since
	}
}

// terminateGroup sends SIGTERM to the shell's process group, as a CI system does.
func (s session) terminateGroup() {
	if len(s.processes()) > 0 {
		_ = syscall.Kill(-int(s), syscall.SIGTERM) // they may have exited since
	}
}

// kill returns when SIGKILL has ended all processes.
func (s session) kill(ctx context.Context) error {
	return fixture.Poll(ctx, func(context.Context) (bool, error) {
		ids := s.processes()
		for _, id := range ids {
			_ = syscall.Kill(id, syscall.SIGKILL) // it may have exited since
		}
		return len(ids) == 0, nil
	})
}
