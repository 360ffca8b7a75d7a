// Package browser drives headless Chromium with rod. It connects through a pipe, so the
// browser opens no debugging port.
package browser

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/cdp"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// operationTimeout limits each browser operation.
const operationTimeout = 4 * time.Minute

// programs are the names of Chromium in the PATH.
var programs = []string{"chromium", "chromium-browser", "google-chrome"}

// Browser is a Chromium with a profile of its own.
type Browser struct{ rod *rod.Browser }

// Start starts a browser that ends with the test.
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
		flags = append(flags, "--no-sandbox") // Chromium's sandbox does not work as root
	}
	cmd := exec.CommandContext(t.Context(), program, flags...)
	// Chromium sets FC_FONTATIONS after it has started its threads. If the variable is new, glibc
	// reallocates the environment, and a concurrent getenv crashes the browser.
	cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+libraries, "FC_FONTATIONS=1")
	said, err := os.Create(filepath.Join(t.TempDir(), "errors")) // it logs many harmless errors
	fail(t, err)
	cmd.Stderr = said
	cmd.ExtraFiles = []*os.File{fromUs, toUs} // file descriptors 3 and 4
	running, err := process.Start(cmd)
	fail(t, err)
	t.Cleanup(func() { running.Kill(); _, _ = commands.Close(), answers.Close() })
	_, _, _ = fromUs.Close(), toUs.Close(), said.Close()
	b := rod.New().Context(t.Context()).NoDefaultDevice().Client(cdp.New().Start(pipe{commands, bufio.NewReader(answers), said.Name()}))
	fail(t, b.Connect())
	return &Browser{b}
}

// find returns the paths of the program and its libraries.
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
		suite.MissingTool(t, strings.Join(programs, " or "), "run `make test-tools`")
	}
	dirs, _ := filepath.Glob(filepath.Join(unpacked, "*-linux-gnu"))
	below, _ := filepath.Glob(filepath.Join(unpacked, "*-linux-gnu", "*")) // as that of PulseAudio
	return program, strings.Join(append(dirs, below...), ":")
}

// pipe carries the DevTools protocol, with a zero byte after each message.
type pipe struct {
	out    *os.File
	in     *bufio.Reader
	stderr string // the file with the browser's standard error
}

// Send implements cdp.WebSocketable.
func (p pipe) Send(message []byte) error {
	_, err := p.out.Write(append(message, 0))
	return err
}

// Read implements cdp.WebSocketable.
func (p pipe) Read() ([]byte, error) {
	message, err := p.in.ReadBytes(0)
	if err != nil {
		log, _ := os.ReadFile(p.stderr)
		return nil, fmt.Errorf("the browser has exited: %w: %s", err, log)
	}
	return message[:len(message)-1], nil
}

func fail(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
