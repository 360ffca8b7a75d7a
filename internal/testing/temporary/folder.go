// Package temporary creates folders that are removed with their owner, even if the owner is
// killed.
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

// Folder is removed when its owner is done with it, or has ended. If its caretaker was
// killed as well, the next owner of such a folder removes it.
type Folder struct {
	// Path is absolute.
	Path string
	lock *os.File
}

// locks keeps the lock files reachable. The garbage collector would close, and so unlock, them.
var locks sync.Map

// making is how a folder's name begins until the folder is locked.
const making = "new-"

// New creates a folder whose name begins with prefix, and removes the folders of owners
// that were killed. Other users can open files in it, but not list it: databases run as the
// user nobody.
func New(prefix string) (*Folder, error) {
	sweep(prefix)
	dir, err := os.MkdirTemp("", making+prefix)
	if err != nil {
		return nil, fmt.Errorf("making a temporary folder: %w", err)
	}
	lock, err := lockFolder(dir)
	if err := errors.Join(err, os.Chmod(dir, 0o711)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	path := filepath.Join(filepath.Dir(dir), strings.TrimPrefix(filepath.Base(dir), making))
	if err := os.Rename(dir, path); err != nil {
		return nil, errors.Join(err, lock.Close(), os.RemoveAll(dir))
	}
	if err := caretaker.Remove(path); err != nil {
		return nil, errors.Join(err, lock.Close(), os.RemoveAll(path))
	}
	locks.Store(path, lock)
	return &Folder{Path: path, lock: lock}, nil
}

// Remove removes the folder. It may be called twice, and on nil.
func (f *Folder) Remove() error {
	if f == nil {
		return nil
	}
	locks.Delete(f.Path)
	_ = f.lock.Close()
	return os.RemoveAll(f.Path)
}

// sweep removes the folders of owners that were killed. It ignores errors: such a folder
// belongs to somebody else, or is removed the next time.
func sweep(prefix string) {
	folders, _ := filepath.Glob(filepath.Join(os.TempDir(), prefix+"*"))
	for _, dir := range folders {
		if lock, err := lockFolder(dir); err == nil {
			_ = os.RemoveAll(dir)
			_ = lock.Close()
		}
	}
}

// lockFolder locks a folder until the file is closed or this process ends.
func lockFolder(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
