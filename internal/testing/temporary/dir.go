// Package temporary creates directories that are removed when their owner exits or is killed.
package temporary

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/distlock-dev/distlock/internal/testing/caretaker"
)

// Dir is a temporary directory that is removed when its owner exits. If the caretaker was killed too, the next call
// of New removes it.
type Dir struct {
	// Path is absolute.
	Path string
	lock *os.File
}

// locks keeps the open directories reachable. The garbage collector would close, and so unlock, them.
var locks sync.Map

// pendingPrefix is the name prefix of a directory that is not locked yet.
const pendingPrefix = "new-"

// New creates a directory with a name prefix, and removes orphaned ones. Other users can open files in it but not list
// it, because databases run as the user nobody.
func New(prefix string) (*Dir, error) {
	removeOrphans(prefix)
	dir, err := os.MkdirTemp("", pendingPrefix+prefix)
	if err != nil {
		return nil, fmt.Errorf("creating a temporary directory: %w", err)
	}
	lock, err := lockDir(dir)
	if err := errors.Join(err, os.Chmod(dir, 0o711)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	path := filepath.Join(filepath.Dir(dir), strings.TrimPrefix(filepath.Base(dir), pendingPrefix))
	if err := os.Rename(dir, path); err != nil {
		return nil, errors.Join(err, lock.Close(), os.RemoveAll(dir))
	}
	if err := caretaker.Remove(path); err != nil {
		return nil, errors.Join(err, lock.Close(), os.RemoveAll(path))
	}
	locks.Store(path, lock)
	return &Dir{Path: path, lock: lock}, nil
}

// Remove removes the directory. It is idempotent, and accepts a nil receiver.
func (f *Dir) Remove() error {
	if f == nil {
		return nil
	}
	locks.Delete(f.Path)
	_ = f.lock.Close()
	return os.RemoveAll(f.Path)
}

// removeOrphans removes orphaned directories. It ignores errors, because the directory belongs to another user or is retried
// later.
func removeOrphans(prefix string) {
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), prefix+"*"))
	for _, dir := range dirs {
		if lock, err := lockDir(dir); err == nil {
			_ = os.RemoveAll(dir)
			_ = lock.Close()
		}
	}
}

// lockDir locks a directory until the file is closed or this process exits.
func lockDir(dir string) (*os.File, error) {
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
