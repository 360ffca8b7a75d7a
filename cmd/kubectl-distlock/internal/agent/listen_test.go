package agent

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Only the socket's owner can open it.
func TestListen_SocketPermissions(t *testing.T) {
	path := filepath.Join(shortDir(t), "socket")
	killed, err := ListenOnSocket(t.Context(), path)
	fixture.Must(t, err)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, error %v", info.Mode(), err)
	}
	if _, err := ListenOnSocket(t.Context(), path); err == nil || !strings.Contains(err.Error(), "another agent is listening") {
		t.Errorf("a second agent: %v", err)
	}
	_ = killed.(*socketListener).Listener.Close() // the socket is still there, as after SIGKILL
	next, err := ListenOnSocket(t.Context(), path)
	fixture.Must(t, err)
	defer func() { _ = next.Close() }()
	if c, err := net.Dial("unix", path); err != nil {
		t.Error(err)
	} else {
		_ = c.Close()
	}
	left, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(left) != 1 {
		t.Errorf("left behind: %v, error %v", left, err)
	}
}

// An agent that exits does not remove the next agent's socket.
func TestListen_DoesNotRemoveAnotherAgentsSocket(t *testing.T) {
	path := filepath.Join(shortDir(t), "socket")
	var old net.Listener
	for range 2 {
		l, err := ListenOnSocket(t.Context(), path)
		fixture.Must(t, err)
		if old == nil {
			_ = l.Close()
			old = l
			continue
		}
		_ = old.Close() // the HTTP server closes it more than once
		if _, err := os.Lstat(path); err != nil {
			t.Error(err)
		}
		_ = l.Close()
		if _, err := os.Lstat(path); !os.IsNotExist(err) {
			t.Errorf("the socket is left: %v", err)
		}
	}
}

// A path that is too long for a socket is rejected.
func TestListen_PathTooLong(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 25))
	fixture.Must(t, os.Mkdir(dir, 0o700))
	if _, err := ListenOnSocket(t.Context(), filepath.Join(dir, "s")); err == nil || !strings.Contains(err.Error(), "at most 89 characters") {
		t.Errorf("error %v", err)
	}
}

// shortDir returns a new directory whose path, unlike that of t.TempDir, is short enough for a socket.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "distlock") //nolint:usetesting // see above
	fixture.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// A file that is not a socket is not removed.
func TestListen_KeepsRegularFile(t *testing.T) {
	path := filepath.Join(shortDir(t), "notes")
	fixture.Must(t, os.WriteFile(path, []byte("mine"), 0o600))
	if _, err := ListenOnSocket(t.Context(), path); err == nil || !strings.Contains(err.Error(), "is not a socket") {
		t.Errorf("error %v", err)
	}
}
