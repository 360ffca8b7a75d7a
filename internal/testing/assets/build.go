package assets

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// GoFlags are the GOFLAGS that the Makefile exports. A build with them reuses the packages that make has compiled.
const GoFlags = "-trimpath -gcflags=all=-dwarf=false"

// build compiles the programs into a directory. The servers share one binary, with a link for each name.
func (c *cache) build(ctx context.Context, part string, log io.Writer) error {
	if err := linkPrograms(ctx, part, log, controlPlane, c.programs.borrowed); err != nil {
		return err
	}
	_, _ = fmt.Fprintf(log, "assets: building %s from Go modules; the result is cached\n", strings.Join(c.programs.names, ", "))
	p := &progress{log: log, startTime: time.Now()}
	listed, err := c.run(ctx, p, "list", "-buildvcs=false", "-deps", c.programs.pkg)
	if err != nil {
		return err
	}
	p.total = bytes.Count(listed, []byte("\n"))
	compile := func(binary, pkg string) error {
		_, err := c.run(ctx, p, "build", "-v", "-buildvcs=false", "-ldflags", c.ldflags(), "-o", filepath.Join(part, binary), pkg)
		return err
	}
	if err := compile(c.programs.dirName(), c.programs.pkg); err != nil {
		return err
	}
	for _, name := range c.programs.names {
		switch {
		case name == c.programs.dirName(), slices.Contains(c.programs.borrowed, name):
			continue
		case slices.Contains(c.programs.standalone, name):
			err = compile(name, "k8s.io/kubernetes/cmd/"+name)
		default:
			err = os.Symlink(c.programs.dirName(), filepath.Join(part, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addEtcd completes prebuilt programs with a source build of etcd, if they need one.
func (c *cache) addEtcd(ctx context.Context, part string, log io.Writer) error {
	if !slices.Contains(c.programs.names, "etcd") {
		return nil
	}
	return linkPrograms(ctx, part, log, etcd, etcd.names)
}

// linkPrograms hard-links the programs of another set into a directory, so that the cache can be moved.
func linkPrograms(ctx context.Context, part string, log io.Writer, from programs, names []string) error {
	if len(names) == 0 {
		return nil
	}
	dir, err := ensure(ctx, Options{Log: log}, from)
	if err != nil {
		return err
	}
	for _, name := range names {
		program, err := filepath.EvalSymlinks(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if err := os.Link(program, filepath.Join(part, name)); err != nil {
			return err
		}
	}
	return nil
}

// ldflags returns linker flags that strip debug information and set the version.
func (c *cache) ldflags() string {
	numbers := strings.SplitN(strings.TrimPrefix(c.version, "v"), ".", 3)
	stamps := []string{"-s", "-w"}
	for _, pkg := range []string{"k8s.io/component-base/version", "k8s.io/client-go/pkg/version"} {
		stamps = append(stamps,
			"-X", pkg+".gitVersion="+c.version, "-X", pkg+".gitMajor="+numbers[0], "-X", pkg+".gitMinor="+numbers[1],
			"-X", pkg+".gitTreeState=clean", "-X", pkg+".gitCommit=unknown")
	}
	return strings.Join(stamps, " ")
}

// run runs the go command in hack/controlplane, and returns its standard output. Its
// standard error goes to p. If the command fails, the error has the last lines of it.
func (c *cache) run(ctx context.Context, p *progress, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = c.source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-mod=readonly "+GoFlags, "GOWORK=off")
	if c.programs.toolchain != "" {
		cmd.Env = append(cmd.Env, "GOTOOLCHAIN="+c.programs.toolchain)
	}
	var out bytes.Buffer
	cmd.Stdout = &out
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	var last []string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		p.recordLine(lines.Text())
		last = append(last, lines.Text())
		if len(last) > 20 {
			last = last[1:]
		}
	}
	if err := cmd.Wait(); err != nil {
		return nil, fmt.Errorf("go %s of the %s: %w\n%s", args[0], c.programs.name, err, strings.Join(last, "\n"))
	}
	return out.Bytes(), nil
}

// progress prints periodic progress from the output of `go build -v`.
type progress struct {
	log        io.Writer
	startTime  time.Time
	lastReport time.Time
	total      int // packages
	compiled   int // that were not in the build cache
	downloaded int // modules
}

// reportInterval is how often it prints a line.
const reportInterval = 10 * time.Second

func (p *progress) recordLine(line string) {
	switch {
	case strings.HasPrefix(line, "go: downloading "):
		p.downloaded++
	case !strings.Contains(line, " "): // with -v, this is the import path of a package that is compiled
		p.compiled++
	}
	if time.Since(p.lastReport) < reportInterval {
		return
	}
	p.lastReport = time.Now()
	_, _ = fmt.Fprintln(p.log, p)
}

// String returns a text such as "assets: 42 % (1147 of 2730 packages, 5m20s)". go does not report cached packages, so
// the percentage can jump.
func (p *progress) String() string {
	elapsed := time.Since(p.startTime).Round(time.Second)
	if p.total == 0 {
		return fmt.Sprintf("assets: downloading modules (%d, %s)", p.downloaded, elapsed)
	}
	return fmt.Sprintf("assets: %3d %% (%d of %d packages, %s)", p.compiled*100/p.total, p.compiled, p.total, elapsed)
}
