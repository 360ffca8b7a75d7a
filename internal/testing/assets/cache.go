package assets

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// cache is a directory of programs under DISTLOCK_CACHE, named after all its inputs. It is filled under a temporary
// name and renamed, so it is never incomplete.
type cache struct {
	programs programs
	root     string // DISTLOCK_CACHE
	tree     string // the root of the source tree
	source   string // the directory of the module to build
	version  string // of Kubernetes, such as v1.37.2
	digest   string // of what they are built from
}

// openCache must be called inside the source tree, which determines the version.
func openCache(what programs) (*cache, error) {
	root, err := cacheRoot()
	if err != nil {
		return nil, err
	}
	tree, err := Root()
	if err != nil {
		return nil, err
	}
	c := &cache{programs: what, root: root, tree: tree, source: filepath.Join(tree, "hack", "controlplane", what.module)}
	if what.module == "" {
		c.version = what.conda
		c.digest = "prebuilt"
		return c, nil
	}
	digest := sha256.New()
	for _, name := range []string{"go.mod", "go.sum", filepath.Join(what.pkg, "main.go")} {
		content, err := os.ReadFile(filepath.Join(c.source, name))
		if err != nil {
			return nil, fmt.Errorf("reading what the %s is built from: %w", what.name, err)
		}
		digest.Write(content)
		if name == "go.mod" {
			c.version = kubernetesVersion(content)
		}
	}
	if c.version == "" {
		return nil, fmt.Errorf("%s requires no k8s.io/kubernetes", filepath.Join(c.source, "go.mod"))
	}
	c.digest = hex.EncodeToString(digest.Sum(nil))[:8]
	return c, nil
}

// cacheRoot returns DISTLOCK_CACHE, which defaults to "distlock" in the user's cache directory.
func cacheRoot() (string, error) {
	if given := os.Getenv("DISTLOCK_CACHE"); given != "" {
		if !filepath.IsAbs(given) {
			return "", fmt.Errorf("DISTLOCK_CACHE must be an absolute path, because it is used from several directories; it is %q", given)
		}
		return given, nil
	}
	base := os.Getenv("XDG_CACHE_HOME")
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("no place for the cache, set DISTLOCK_CACHE: %w", err)
		}
		base = filepath.Join(home, ".cache")
	}
	return filepath.Join(base, "distlock"), nil
}

// Root returns the root of the source tree, which is the working directory or one of its ancestors.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "hack", "controlplane", "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("not inside DistLock's source tree: no hack/controlplane above the working directory")
		}
		dir = parent
	}
}

var kubernetesRequired = regexp.MustCompile(`(?m)^\s*k8s\.io/kubernetes (v\S+)`)

// kubernetesVersion returns the version of Kubernetes in a go.mod, or "" if there is none.
func kubernetesVersion(gomod []byte) string {
	found := kubernetesRequired.FindSubmatch(gomod)
	if found == nil {
		return ""
	}
	return string(found[1])
}

func (c *cache) dir() string {
	return filepath.Join(c.root, c.programs.dirName(),
		fmt.Sprintf("%s-%s-%s-%s", c.version, runtime.GOOS, runtime.GOARCH, c.digest))
}

// lock takes an exclusive file lock on the directory, which is released when the process exits.
func (c *cache) lock(ctx context.Context, log io.Writer) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(c.dir()), 0o755); err != nil {
		return nil, fmt.Errorf("creating the cache: %w; set DISTLOCK_CACHE to a writable directory", err)
	}
	file, err := os.OpenFile(c.dir()+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("locking the cache: %w", err)
	}
	lastReport := false
	err = wait.PollUntilContextCancel(ctx, 200*time.Millisecond, true, func(context.Context) (bool, error) {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil || !errors.Is(err, syscall.EWOULDBLOCK) {
			return true, err
		}
		if !lastReport {
			_, _ = fmt.Fprintln(log, "assets: waiting for another process to install the "+c.programs.name)
			lastReport = true
		}
		return false, nil
	})
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("locking the cache: %w", err)
	}
	return func() { _ = file.Close() }, nil
}

func (c *cache) complete() bool { return c.programs.missing(c.dir()) == nil }

// originFile records the versions and the source of a directory's programs.
const originFile = "origin"

// use reports the versions and the source of a complete directory, and returns its path.
func (c *cache) use(log io.Writer) string {
	origin, err := os.ReadFile(filepath.Join(c.dir(), originFile))
	if err != nil {
		origin = []byte(c.version)
	}
	_, _ = fmt.Fprintf(log, "assets: using %s, cached in %s\n", origin, c.dir())
	return c.dir()
}

// fill installs the programs, unless another process has done so. The caller holds the lock.
func (c *cache) fill(ctx context.Context, from Source, log io.Writer) error {
	if c.complete() {
		return nil
	}
	parts, err := filepath.Glob(c.dir() + ".part-*")
	if err != nil {
		return err
	}
	for _, left := range parts { // left by killed runs; the lock proves that they are unused
		_ = os.RemoveAll(left)
	}
	part, err := os.MkdirTemp(filepath.Dir(c.dir()), filepath.Base(c.dir())+".part-")
	if err != nil {
		return fmt.Errorf("creating the cache: %w; set DISTLOCK_CACHE to a writable directory", err)
	}
	defer func() { _ = os.RemoveAll(part) }()

	startTime := time.Now()
	if err := c.installer(from)(ctx, part, log); err != nil {
		return err
	}
	if missing := c.programs.missing(part); missing != nil {
		return fmt.Errorf("the %s came without %v", c.programs.name, missing)
	}
	versions, err := c.programs.check(ctx, part)
	if err != nil {
		return err
	}
	origin := fmt.Appendf(nil, "%s (source: %s)", versions, from)
	if err := errors.Join(os.WriteFile(filepath.Join(part, originFile), origin, 0o644), os.Chmod(part, 0o755)); err != nil {
		return err
	}
	_ = os.RemoveAll(c.dir()) // it exists only if it was partly deleted
	if err := os.Rename(part, c.dir()); err != nil {
		return fmt.Errorf("moving the %s into the cache: %w", c.programs.name, err)
	}
	_, _ = fmt.Fprintf(log, "assets: %s ready after %s\n", c.programs.name, time.Since(startTime).Round(time.Second))
	return nil
}

// installer returns the function that installs the programs from a source into a directory,
// or nil if the source does not provide them.
func (c *cache) installer(from Source) func(ctx context.Context, part string, log io.Writer) error {
	switch {
	case from == FromDownload && len(c.programs.released) > 0:
		return c.download
	case from == FromConda && c.programs.conda != "":
		return c.fromConda
	case from == FromModules && c.programs.module != "":
		return c.build
	}
	return nil
}
