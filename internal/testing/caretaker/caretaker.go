// Package caretaker cleans up after this process, even if it is killed by SIGKILL. It kills
// everything that the process has started, and what that has started, and removes folders.
//
// It is a shell that outlives the process. It knows what to kill by a variable in the
// environment, so a process can't escape it with a group or session of its own. This needs
// /proc. On systems other than Linux, only folders are removed.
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

// variable has the names of this process's caretaker, of its parent's, of that one's
// parent's and so on.
const variable = "DISTLOCK_CARETAKERS"

// start starts the caretaker of this process. It returns the file to which the names of
// folders are written.
var start = sync.OnceValues(func() (*os.File, error) {
	input, folders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = input.Close() }()
	mark := fmt.Sprintf("/%d-%d/", os.Getpid(), time.Now().UnixNano())
	cmd := exec.Command("sh", "-c", script, "caretaker", mark)
	cmd.Dir, cmd.Env, cmd.Stdin = "/", []string{"PATH=" + os.Getenv("PATH")}, input
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a Ctrl-C must not reach it
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting a caretaker: %w", err)
	}
	return folders, os.Setenv(variable, os.Getenv(variable)+mark)
})

// Watch makes the caretaker kill everything that this process starts from now on, when this
// process has ended. It knows these processes by their environment. If a command has
// another environment, add Mark to it.
func Watch() error {
	_, err := start()
	return err
}

// Mark returns the entry of the environment by which the caretaker knows a process. Call
// Watch first.
func Mark() string { return variable + "=" + os.Getenv(variable) }

// Remove makes the caretaker remove a folder, if it is still there when this process has
// ended.
func Remove(folder string) error {
	folders, err := start()
	if err == nil {
		_, err = fmt.Fprintln(folders, folder)
	}
	return err
}
