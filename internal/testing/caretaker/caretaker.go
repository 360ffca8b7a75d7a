// Package caretaker kills this process's descendants and removes its directories when it exits, even after SIGKILL.
//
// The caretaker is a shell that outlives the process. It identifies descendants by an environment variable, so a new
// process group or session does not hide them. This requires /proc; other systems only remove directories.
package caretaker

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

//go:embed caretaker.sh
var script string

// markerEnv is the environment variable that lists the caretakers of this process and its ancestors.
const markerEnv = "DISTLOCK_CARETAKERS"

// start starts this process's caretaker. It returns a pipe for the names of the directories to remove.
var start = sync.OnceValues(func() (*os.File, error) {
	input, dirs, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = input.Close() }()
	mark := fmt.Sprintf("/%d-%d/", os.Getpid(), time.Now().UnixNano())
	cmd := exec.Command("sh", "-c", script, "caretaker", mark)
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Stdin = input
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a Ctrl-C must not reach it
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting a caretaker: %w", err)
	}
	return dirs, os.Setenv(markerEnv, os.Getenv(markerEnv)+mark)
})

// Watch makes the caretaker kill all later descendants of this process when it exits. Add Mark to a command that does
// not inherit the environment.
func Watch() error {
	_, err := start()
	return err
}

// Mark returns the environment entry that identifies a descendant. Call Watch first.
func Mark() string { return markerEnv + "=" + os.Getenv(markerEnv) }

// Remove makes the caretaker remove a directory when this process exits.
func Remove(dir string) error {
	dirs, err := start()
	if err == nil {
		_, err = fmt.Fprintln(dirs, dir)
	}
	return err
}
