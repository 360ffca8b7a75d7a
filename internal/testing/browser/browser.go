// Package browser drives Chromium in tests, without a window. It speaks the browser's own protocol
// (chromedevtools.github.io/devtools-protocol) over a pipe, so nobody else can connect to it.
package browser

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// patience is how long anything in the browser may take.
const patience = 4 * time.Minute

// programs are the names of Chromium in the PATH.
var programs = []string{"chromium", "chromium-browser", "google-chrome"}

// Browser is a Chromium with a profile of its own.
type Browser struct {
	commands *os.File
	errors   string        // the file with what it says on stderr
	ended    chan struct{} // closed when nothing comes from it any more

	mu      sync.Mutex
	last    int
	answers map[int]chan answer
}

type answer struct {
	ID     int             `json:"id"`
	Result json.RawMessage `json:"result"`
	Error  *struct{ Message string }
}

// Start starts a browser that ends with the test. If there is none, it skips the test.
func Start(t *testing.T) *Browser {
	t.Helper()
	program, libraries := find(t)
	fromUs, commands, err := os.Pipe()
	fail(t, err)
	answers, toUs, err := os.Pipe()
	fail(t, err)
	flags := []string{
		"--headless", "--remote-debugging-pipe", "--user-data-dir=" + t.TempDir(), "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--hide-scrollbars",
	}
	if os.Getuid() == 0 {
		flags = append(flags, "--no-sandbox") // Chromium refuses to start as root with one
	}
	cmd := exec.CommandContext(t.Context(), program, flags...)
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+libraries)
	said, err := os.Create(filepath.Join(t.TempDir(), "errors")) // much that does no harm
	fail(t, err)
	cmd.Stderr = said
	cmd.ExtraFiles = []*os.File{fromUs, toUs} // 3 and 4 for the browser
	running, err := process.Start(cmd)
	fail(t, err)
	t.Cleanup(func() { running.Kill(); _ = commands.Close() })
	_, _, _ = fromUs.Close(), toUs.Close(), said.Close()
	b := &Browser{commands: commands, errors: said.Name(), ended: make(chan struct{}), answers: map[int]chan answer{}}
	go b.read(answers)
	return b
}

// find returns the program, and where its libraries are.
func find(t *testing.T) (program, libraries string) {
	t.Helper()
	for _, name := range programs {
		if program, err := exec.LookPath(name); err == nil {
			return program, os.Getenv("LD_LIBRARY_PATH")
		}
	}
	tree, err := assets.Root()
	fail(t, err)
	unpacked := filepath.Join(tree, "bin", "chromium", "usr", "lib")
	program = filepath.Join(unpacked, "chromium", "chromium")
	if _, err := os.Stat(program); err != nil {
		t.Skipf("SKIPPED: no %s in PATH, and make chromium has not unpacked one", strings.Join(programs, ", "))
	}
	folders, _ := filepath.Glob(filepath.Join(unpacked, "*-linux-gnu"))
	below, _ := filepath.Glob(filepath.Join(unpacked, "*-linux-gnu", "*")) // as that of PulseAudio
	return program, strings.Join(append(folders, below...), ":")
}

// read passes on answers until the browser ends. Each ends with a zero byte.
func (b *Browser) read(from *os.File) {
	defer func() { close(b.ended); _ = from.Close() }()
	for r := bufio.NewReader(from); ; {
		text, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var a answer
		if json.Unmarshal(text[:len(text)-1], &a) != nil || a.ID == 0 { // it is an event
			continue
		}
		b.mu.Lock()
		waiting := b.answers[a.ID]
		delete(b.answers, a.ID)
		b.mu.Unlock()
		waiting <- a
	}
}

// call sends a command to a page, or ("") to the browser, and decodes the result.
func (b *Browser) call(session, method string, params map[string]any, into any) error {
	waiting := make(chan answer, 1)
	b.mu.Lock()
	b.last++
	command := map[string]any{"id": b.last, "method": method, "params": params}
	if session != "" {
		command["sessionId"] = session
	}
	b.answers[b.last] = waiting
	text, err := json.Marshal(command)
	if err == nil {
		_, err = b.commands.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case a := <-waiting:
		if a.Error != nil {
			return errors.New(method + ": " + a.Error.Message)
		}
		if into == nil {
			return nil
		}
		return json.Unmarshal(a.Result, into)
	case <-b.ended:
		said, _ := os.ReadFile(b.errors)
		return fmt.Errorf("%s: the browser has ended: %s", method, said)
	case <-time.After(patience):
		return fmt.Errorf("%s: no answer within %s", method, patience)
	}
}

func fail(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
