package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
)

const (
	// maxSocketPath is the longest socket path that every platform supports.
	maxSocketPath = 103
	// maxSocketDir leaves room for the temporary directory.
	maxSocketDir = maxSocketPath - len("/.1234567890/s")
)

// ListenOnSocket listens on a Unix socket that only this user can open. It replaces a stale socket.
func ListenOnSocket(ctx context.Context, path string) (net.Listener, error) {
	if runtime.GOOS == "windows" {
		return nil, errors.New("--socket works on Linux and macOS only: Windows may let other users open it")
	}
	if dir := filepath.Dir(path); len(dir) > maxSocketDir || len(path) > maxSocketPath {
		return nil, fmt.Errorf("--socket: %s: is too long for a socket: use a short name in a directory whose path has at most %d characters, not %d", path, maxSocketDir, len(dir))
	}
	if err := checkUnused(ctx, path); err != nil {
		return nil, fmt.Errorf("--socket: %w", err)
	}
	// Keep the socket in a private directory until its mode is set.
	private, err := os.MkdirTemp(filepath.Dir(path), ".")
	if err != nil {
		return nil, fmt.Errorf("--socket: %s: cannot be created: %w", path, err)
	}
	defer func() { _ = os.RemoveAll(private) }()
	first := filepath.Join(private, "s")
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", first)
	if err != nil {
		return nil, err
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // the socket is renamed below
	if err := errors.Join(os.Chmod(first, 0o600), os.Rename(first, path)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &socketListener{Listener: l, path: path}, nil
}

// socketListener removes its socket when it is closed.
type socketListener struct {
	net.Listener
	path    string
	removed sync.Once
}

// Close removes the socket first, while no other agent can have replaced it.
func (l *socketListener) Close() error {
	l.removed.Do(func() { _ = os.Remove(l.path) })
	return l.Listener.Close()
}

// checkUnused fails unless the path is free or a stale socket.
func checkUnused(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s: exists and is not a socket: use a path that does not exist", path)
	}
	if c, err := (&net.Dialer{}).DialContext(ctx, "unix", path); err == nil {
		_ = c.Close()
		return fmt.Errorf("%s: another agent is listening: stop it and wait for it to exit", path)
	}
	return nil
}
