// Package database starts real database servers for tests. The servers are installed, or
// `make test-tools` has unpacked them.
package database

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// startTimeout is how long a server may take to start or to end.
const startTimeout = time.Minute

// nobody is the user for servers when the tests run as root, which PostgreSQL rejects.
const nobody = 65534

// Server is a database installation with its own data directory.
type Server struct {
	// Root is the parent of usr/: the system root, or the directory of the unpacked packages.
	Root string
	// Dir belongs to the user that the server runs as.
	Dir string
}

// New finds a program, such as usr/sbin/mariadbd, or skips the test.
func New(t *testing.T, program string) Server {
	t.Helper()
	tree, err := assets.Root()
	if err != nil {
		t.Fatal(err)
	}
	s := Server{Root: "/", Dir: t.TempDir()}
	if !s.Has(program) {
		if s.Root = filepath.Join(tree, "bin", "databases"); !s.Has(program) {
			suite.MissingTool(t, "/"+program, "run `make test-tools`")
		}
	}
	if os.Getuid() == 0 {
		s.chownToNobody(t)
	}
	return s
}

// chownToNobody moves Root and Dir to directories that the user nobody owns, because that user may have no access to the
// source tree.
func (s *Server) chownToNobody(t *testing.T) {
	t.Helper()
	directory, err := temporary.New("database-") // only root can enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := directory.Remove(); err != nil {
			t.Error(err)
		}
	})
	dir := directory.Path
	s.Dir = filepath.Join(dir, "server")
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if s.Root != "/" {
		programs := filepath.Join(dir, "programs")
		if err := os.CopyFS(programs, os.DirFS(s.Root)); err != nil {
			t.Fatal(err)
		}
		s.Root = programs
	}
	for path, mode := range map[string]os.FileMode{dir: 0o755, s.Dir: 0o700} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chown(s.Dir, nobody, nobody); err != nil {
		t.Fatal(err)
	}
}

// Has reports whether a program is installed.
func (s *Server) Has(program string) bool { return s.Glob(program) != "" }

// Glob returns the last path under Root that matches the pattern, which is the newest version.
func (s *Server) Glob(pattern string) string {
	found, _ := filepath.Glob(filepath.Join(s.Root, pattern))
	if len(found) == 0 {
		return ""
	}
	return found[len(found)-1]
}

// Command returns a command that runs as the server's user.
func (s *Server) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.Glob(program), args...)
	cmd.Dir = s.Dir
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TZ=UTC", "HOME="+s.Dir, "TMPDIR="+s.Dir)
	if libraries := s.Glob("usr/lib/*-linux-gnu"); s.Root != "/" {
		cmd.Env = append(cmd.Env, "LD_LIBRARY_PATH="+libraries+":"+s.Glob("lib/*-linux-gnu"))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if os.Getuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return cmd
}

// Run runs a program to completion.
func (s *Server) Run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := s.Command(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// Start starts a daemon for the duration of the test, and waits until it accepts connections.
func (s *Server) Start(t *testing.T, db *sql.DB, program string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	cmd := s.Command(context.WithoutCancel(t.Context()), program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	daemon, err := process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !daemon.Stop(startTimeout) {
			t.Errorf("%s did not stop after SIGTERM", program)
		}
		if said, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("output of %s (error %v):\n%s", program, err, said)
		}
	})
	err = fixture.PollWithin(t.Context(), startTimeout, func(ctx context.Context) (bool, error) {
		return daemon.Exited() || db.PingContext(ctx) == nil, nil
	})
	if err != nil || daemon.Exited() {
		t.Fatalf("%s did not start: %v", program, err)
	}
}
