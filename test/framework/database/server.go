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

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// patience is how long a server may take to start or to end.
const patience = time.Minute

// nobody is the user that servers run as if the tests run as root, because PostgreSQL
// refuses root.
const nobody = 65534

// Server has the programs of a database, and a folder of its own.
type Server struct {
	// Root is the folder above usr/: the system's root, or the folder into which `make
	// databases` has unpacked.
	Root string
	// Dir belongs to the user that the server runs as.
	Dir string
}

// New looks for a program, such as usr/sbin/mariadbd. If there is none, it skips the test.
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
		s.handOver(t)
	}
	return s
}

// handOver makes the user nobody the owner of Root and Dir, in folders that this user can
// enter. The source tree may be closed to other users.
func (s *Server) handOver(t *testing.T) {
	t.Helper()
	folder, err := temporary.New("database-") // only root can enter the folder of t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := folder.Remove(); err != nil {
			t.Error(err)
		}
	})
	dir := folder.Path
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

// Has reports whether a program is there.
func (s *Server) Has(program string) bool { return s.Glob(program) != "" }

// Glob returns the last path below Root that matches the pattern. So if there are several
// versions, it is the newest.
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

// Run runs a program to its end.
func (s *Server) Run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := s.Command(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// Start starts a daemon that ends with the test. It returns when a connection to the daemon
// works.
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
		if !daemon.Stop(patience) {
			t.Errorf("%s did not end when asked to", program)
		}
		if said, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("what %s said (error %v):\n%s", program, err, said)
		}
	})
	err = wait.PollUntilContextTimeout(t.Context(), 50*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
		return daemon.Exited() || db.PingContext(ctx) == nil, nil
	})
	if err != nil || daemon.Exited() {
		t.Fatalf("%s did not come up: %v", program, err)
	}
}
