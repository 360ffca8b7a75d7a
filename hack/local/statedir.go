package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// stateDir is the directory of one control plane. The supervisor holds a file lock in it, which is more reliable than a
// process ID.
type stateDir string

func (p stateDir) lockFile() string   { return filepath.Join(string(p), "supervisor.lock") }
func (p stateDir) logFile() string    { return filepath.Join(string(p), "supervisor.log") }
func (p stateDir) clusterDir() string { return filepath.Join(string(p), "cluster") }
func (p stateDir) kubeconfig() string { return filepath.Join(p.clusterDir(), "kubeconfig") }

// controllerKubeconfig has the credentials of the controller's service account, which are valid for a day.
func (p stateDir) controllerKubeconfig() string {
	return filepath.Join(p.clusterDir(), "kubeconfigs", v1alpha1.ControllerNamespace+"_"+v1alpha1.ControllerServiceAccount)
}

// errRunning means that a supervisor is alive.
var errRunning = errors.New("a control plane runs here already")

// lock locks the directory until the returned file is closed, and writes this process's ID to it.
func (p stateDir) lock() (*os.File, error) {
	file, err := os.OpenFile(p.lockFile(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(errRunning, file.Close())
	}
	return file, errors.Join(file.Truncate(0), writePID(file))
}

func writePID(file *os.File) error {
	_, err := fmt.Fprintln(file, os.Getpid())
	return err
}

// supervisor returns the process id of the supervisor, or 0 if none is running.
func (p stateDir) supervisor() (int, error) {
	file, err := os.OpenFile(p.lockFile(), os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
		return 0, nil // it was not locked; closing the file releases it
	}
	content, err := os.ReadFile(p.lockFile())
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(content)))
}

// remove deletes this command's files, and the directory if it is then empty.
func (p stateDir) remove() error {
	errs := []error{os.RemoveAll(p.clusterDir())}
	for _, file := range []string{p.logFile(), p.lockFile(), string(p)} {
		err := os.Remove(file)
		if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTEMPTY) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
