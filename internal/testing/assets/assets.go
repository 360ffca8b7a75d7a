// Package assets provides the control plane binaries for the tests and the local cluster:
// etcd, kube-apiserver, kube-controller-manager and kubectl, in one directory that envtest
// accepts as KUBEBUILDER_ASSETS.
//
// It looks in this order: KUBEBUILDER_ASSETS, the cache, official release downloads,
// conda-forge, and a source build of hack/controlplane.
package assets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// ErrNone means that the binaries are neither cached nor available from a permitted source.
var ErrNone = errors.New("no Kubernetes binaries")

// Source is an origin of binaries that are not cached.
type Source string

const (
	// FromDownload downloads an official Kubernetes release and builds etcd.
	FromDownload Source = "download"
	// FromConda installs conda-forge's Kubernetes and builds etcd.
	FromConda Source = "conda-forge"
	// FromModules builds hack/controlplane from Go modules.
	FromModules Source = "modules"
)

// sources lists every Source in order of preference.
var sources = []Source{FromDownload, FromConda, FromModules}

// Options configures Ensure.
type Options struct {
	// From lists the sources to try, in order. Defaults to all.
	From []Source
	// Log receives progress, and the source and version in use. May be nil.
	Log io.Writer
	// Kubernetes is a minor version such as "1.32", or Newest, and overrides
	// KUBEBUILDER_ASSETS. Defaults to the newest version that needs no source build.
	Kubernetes string
}

// Find returns KUBEBUILDER_ASSETS or the cached control plane, and installs nothing. The
// error wraps ErrNone if there is neither.
func Find(ctx context.Context) (string, error) {
	dir, err := Ensure(ctx, Options{From: []Source{}})
	if errors.Is(err, ErrNone) {
		return "", fmt.Errorf("%w on this machine yet: run `make assets`", ErrNone)
	}
	return dir, err
}

// Ensure returns the directory of a control plane, and installs one into the cache if
// necessary. Concurrent processes install it once. The error wraps ErrNone if every source
// has failed.
func Ensure(ctx context.Context, o Options) (string, error) {
	o = o.withDefaults()
	if o.Kubernetes == "" {
		if given, err := fromEnv(ctx, o.Log); given != "" || err != nil {
			return given, err
		}
	}
	wanted, err := candidates(o.Kubernetes)
	if err != nil {
		return "", err
	}
	return ensure(ctx, o, wanted...)
}

// EnsureNode is Ensure for the newest kubelet and kube-scheduler.
func EnsureNode(ctx context.Context, o Options) (string, error) {
	return ensure(ctx, o, node)
}

func (o Options) withDefaults() Options {
	if o.Log == nil {
		o.Log = io.Discard
	}
	if o.From == nil {
		o.From = sources
	}
	return o
}

// ensure returns the first wanted set of programs that is cached, or else the first that can be installed.
func ensure(ctx context.Context, o Options, wanted ...programs) (string, error) {
	o = o.withDefaults()
	for _, source := range o.From {
		if !slices.Contains(sources, source) {
			return "", fmt.Errorf("unknown source %q: use one of %q", source, sources)
		}
	}
	var caches []*cache
	for _, what := range wanted {
		c, err := openCache(what)
		if err != nil {
			return "", err
		}
		if c.complete() {
			return c.use(o.Log), nil
		}
		caches = append(caches, c)
	}
	return install(ctx, o, caches)
}

// install tries each source in order, and fills the first cache that the source provides.
func install(ctx context.Context, o Options, caches []*cache) (string, error) {
	var failures strings.Builder
	for _, source := range o.From {
		i := slices.IndexFunc(caches, func(c *cache) bool { return c.installer(source) != nil })
		if i < 0 {
			continue
		}
		unlock, err := caches[i].lock(ctx, o.Log)
		if err != nil {
			return "", err
		}
		err = caches[i].fill(ctx, source, o.Log)
		unlock()
		if err == nil {
			return caches[i].use(o.Log), nil
		}
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		_, _ = fmt.Fprintf(o.Log, "assets: source %s is unavailable: %v\n", source, err)
		fmt.Fprintf(&failures, "\n  %s: %v", source, err)
	}
	return "", fmt.Errorf("%w: none of the sources %q provides the %s of %s%s", ErrNone, o.From, caches[0].programs.name, caches[0].version, &failures)
}

// fromEnv returns KUBEBUILDER_ASSETS, or "" if it is unset or lacks a program, as the
// directories of setup-envtest do. It fails if the directory does not exist or a program is
// too old.
func fromEnv(ctx context.Context, log io.Writer) (string, error) {
	given := os.Getenv("KUBEBUILDER_ASSETS")
	if given == "" {
		return "", nil
	}
	dir, err := filepath.Abs(given)
	if err != nil {
		return "", fmt.Errorf("KUBEBUILDER_ASSETS: %w", err)
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return "", fmt.Errorf("KUBEBUILDER_ASSETS (%s) is not a directory: unset it, or point it at a directory with %s",
			given, strings.Join(Names, ", "))
	}
	if missing := Missing(dir); missing != nil {
		_, _ = fmt.Fprintf(log, "assets: ignoring KUBEBUILDER_ASSETS (%s), which has no %s\n", given, strings.Join(missing, ", "))
		return "", nil
	}
	versions, ok := checked.Load(dir)
	if !ok {
		if versions, err = controlPlane.check(ctx, dir); err != nil {
			return "", fmt.Errorf("KUBEBUILDER_ASSETS (%s): %w; replace the binary or unset the variable", given, err)
		}
		checked.Store(dir, versions)
	}
	_, _ = fmt.Fprintf(log, "assets: using %s (source: KUBEBUILDER_ASSETS) in %s\n", versions, dir)
	return dir, nil
}

// checked caches the result of programs.check by directory, because tests call Find for
// every kubectl command.
var checked sync.Map
