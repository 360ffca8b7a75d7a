package assets

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// fakeBinDir creates a directory of scripts that replace the binaries.
func fakeBinDir(t *testing.T, version string, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		script := "#!/bin/sh\necho Kubernetes " + version + "\n"
		if name == "etcd" {
			script = "#!/bin/sh\necho etcd Version: 3.6.0\n"
		}
		writeScript(t, filepath.Join(dir, name), script)
	}
	return dir
}

func writeScript(t *testing.T, path, script string) {
	t.Helper()
	fixture.Must(t, os.WriteFile(path, []byte(script), 0o755))
}

// A complete KUBEBUILDER_ASSETS directory is used.
func TestFind_CompleteKubebuilderAssets(t *testing.T) {
	want := fakeBinDir(t, "v1.36.0", Names...)
	t.Setenv("KUBEBUILDER_ASSETS", want)
	for name, call := range map[string]func() (string, error){
		"Find":   func() (string, error) { return Find(t.Context()) },
		"Ensure": func() (string, error) { return Ensure(t.Context(), Options{}) },
	} {
		if got, err := call(); got != want || err != nil {
			t.Errorf("%s: got %q and error %v, want %q", name, got, err, want)
		}
	}
}

// A KUBEBUILDER_ASSETS directory without the controller manager is ignored.
func TestFind_IncompleteKubebuilderAssets(t *testing.T) {
	t.Setenv("KUBEBUILDER_ASSETS", fakeBinDir(t, "v1.37.0", "etcd", "kube-apiserver", "kubectl"))
	var log strings.Builder
	got, err := fromEnv(t.Context(), &log)
	if got != "" || err != nil {
		t.Errorf("got %q and error %v, want neither", got, err)
	}
	if !strings.Contains(log.String(), "has no kube-controller-manager") {
		t.Errorf("the log does not say what is missing: %q", log.String())
	}
}

// Invalid environment variables cause errors that give the remedy.
func TestFind_InvalidEnvironment(t *testing.T) {
	oldEtcd := fakeBinDir(t, "v1.34.3", Names...)
	writeScript(t, filepath.Join(oldEtcd, "etcd"), "#!/bin/sh\necho etcd Version: 3.4.16\n")
	for _, test := range []struct{ name, variable, value, want string }{
		{"no such directory", "KUBEBUILDER_ASSETS", "/no/such/folder", "is not a directory"},
		{"old etcd", "KUBEBUILDER_ASSETS", oldEtcd, "etcd is version 3.4.16; DistLock needs 3.5.13 or newer"},
		{"too old", "KUBEBUILDER_ASSETS", fakeBinDir(t, "v1.31.9", Names...), "needs 1.32.0 or newer"},
		{"relative cache", "DISTLOCK_CACHE", "cache", "must be an absolute path"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("KUBEBUILDER_ASSETS", "")
			t.Setenv(test.variable, test.value)
			if got, err := Ensure(t.Context(), Options{}); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %q and error %v, want one with %q", got, err, test.want)
			}
		})
	}
}

// The error for an unavailable version lists the available ones.
func TestFind_UnknownVersion(t *testing.T) {
	if _, err := Ensure(t.Context(), Options{Kubernetes: "1.31"}); err == nil || !strings.Contains(err.Error(), `"1.31": set KUBERNETES to one of 1.32, 1.33, 1.34, 1.35, newest`) {
		t.Errorf("got error %v", err)
	}
}

// An older control plane has its own directory.
func TestCache_DirectoryPerVersion(t *testing.T) {
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	for _, minor := range []string{"1.32", "1.33", "1.34", "1.35"} {
		what, err := candidates(minor)
		fixture.Must(t, err)
		c, err := openCache(what[0])
		if err != nil || !strings.HasPrefix(filepath.Base(c.dir()), "v"+minor+".") {
			t.Errorf("%s: directory %v, error %v", minor, c, err)
		}
	}
}

// With an empty cache, Find reports how to fill it.
func TestFind_EmptyCache(t *testing.T) {
	t.Setenv("KUBEBUILDER_ASSETS", "")
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	if _, err := Find(t.Context()); !errors.Is(err, ErrNone) || !strings.Contains(err.Error(), "make assets") {
		t.Errorf("got error %v, want ErrNone", err)
	}
}

// A partial directory never looks complete.
func TestCache_PartialDirectory(t *testing.T) {
	if missing := Missing(fakeBinDir(t, "v1.37.2", Names...)); missing != nil {
		t.Fatalf("complete, but %v is missing", missing)
	}
	for name, spoil := range map[string]func(path string) error{
		"empty":          func(path string) error { return os.Truncate(path, 0) },
		"not executable": func(path string) error { return os.Chmod(path, 0o644) },
		"a broken symlink": func(path string) error {
			_ = os.Remove(path)
			return os.Symlink("gone", path)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := fakeBinDir(t, "v1.37.2", Names...)
			fixture.Must(t, spoil(filepath.Join(dir, "kubectl")))
			if missing := Missing(dir); len(missing) != 1 || missing[0] != "kubectl" {
				t.Errorf("got %v missing", missing)
			}
		})
	}
}

// The control plane and the node programs are cached separately, so neither delays or rebuilds the other.
func TestNode_OwnDirectory(t *testing.T) {
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	dirs := map[string]bool{}
	for _, what := range []programs{controlPlane, node} {
		c, err := openCache(what)
		fixture.Must(t, err)
		dirs[c.dir()], dirs[filepath.Dir(c.dir())] = true, true
	}
	if len(dirs) != 4 {
		t.Errorf("directories %v", dirs)
	}
}

// A node's programs are downloaded if the releases are reachable.
func TestNode_Downloaded(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the kubelet is released only for Linux")
	}
	kubelet := []byte("#!/bin/sh\necho Kubernetes v1.37.2\n")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, ".sha256") {
			_, _ = fmt.Fprintf(w, "%x", sha256.Sum256(kubelet))
			return
		}
		_, _ = w.Write(kubelet)
	}))
	t.Cleanup(server.Close)
	before := releases
	releases = server.URL
	t.Cleanup(func() { releases = before })
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	dir, err := EnsureNode(t.Context(), Options{From: []Source{FromDownload}})
	fixture.Must(t, err)
	if missing := node.missing(dir); missing != nil {
		t.Errorf("without %v", missing)
	}
}

// The Kubernetes version comes from go.mod.
func TestVersion_FromGoMod(t *testing.T) {
	c := testCache(t)
	if c.version == "" || !strings.Contains(c.dir(), c.version) {
		t.Errorf("version %q, directory %q", c.version, c.dir())
	}
	if got := kubernetesVersion([]byte("require (\n\tk8s.io/kubernetes v1.2.3\n)")); got != "v1.2.3" {
		t.Errorf("got %q", got)
	}
	if !strings.Contains(c.ldflags(), "k8s.io/component-base/version.gitVersion="+c.version+" ") {
		t.Errorf("the version is not stamped: %s", c.ldflags())
	}
}

// A second installation waits for the first.
func TestInstall_ConcurrentRuns(t *testing.T) {
	c := testCache(t)
	unlock, err := c.lock(t.Context(), io.Discard)
	fixture.Must(t, err)
	waits, lastReport := io.Pipe()
	locked := make(chan error)
	go func() {
		unlock, err := c.lock(t.Context(), lastReport)
		if err == nil {
			unlock()
		}
		locked <- err
	}()
	if _, err := waits.Read(make([]byte, 100)); err != nil { // it logs "another run …" after its attempt
		t.Fatal(err)
	}
	unlock()
	if err := <-locked; err != nil {
		t.Errorf("the second run: %v", err)
	}
}

// A failed installation leaves no files behind.
func TestInstall_FailureLeavesNothing(t *testing.T) {
	c := testCache(t)
	c.source = t.TempDir() // there is nothing to build here
	fixture.Must(t, os.MkdirAll(filepath.Dir(c.dir()), 0o755))
	if err := c.fill(t.Context(), FromModules, io.Discard); err == nil {
		t.Error("building nothing succeeded")
	}
	if left, _ := filepath.Glob(c.dir() + "*"); left != nil {
		t.Errorf("left behind: %v", left)
	}
}

// A download that does not match its checksum is rejected.
func TestInstall_ChecksumMismatch(t *testing.T) {
	binary := []byte("binary")
	sums := map[string]string{
		"/good": fmt.Sprintf("%x\n", sha256.Sum256(binary)),
		"/bad":  fmt.Sprintf("%x", sha256.Sum256([]byte("other"))),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sum, ok := sums[strings.TrimSuffix(r.URL.Path, ".sha256")]; ok && strings.HasSuffix(r.URL.Path, ".sha256") {
			_, _ = io.WriteString(w, sum)
			return
		}
		_, _ = w.Write(binary)
	}))
	t.Cleanup(server.Close)

	if err := fetchVerified(t.Context(), server.URL+"/good", filepath.Join(t.TempDir(), "f")); err != nil {
		t.Error(err)
	}
	err := fetchVerified(t.Context(), server.URL+"/bad", filepath.Join(t.TempDir(), "f"))
	if err == nil || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("got error %v, want one about SHA-256", err)
	}
}

// If the releases are unreachable, the binaries are built from source.
func TestInstall_FallsBackToBuild(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	before := releases
	releases = server.URL
	t.Cleanup(func() { releases = before })

	c := testCache(t)
	c.source = t.TempDir()
	var log strings.Builder
	_, err := install(t.Context(), Options{From: sources, Log: &log}, []*cache{c})
	if err == nil || !strings.Contains(err.Error(), "go list of the control plane") {
		t.Errorf("got error %v, want one from the build", err)
	}
	if !strings.Contains(log.String(), "source download is unavailable") {
		t.Errorf("the log does not say so: %q", log.String())
	}
}

// A build does not see the files of a failed download.
func TestInstall_BuildIgnoresPartialDownload(t *testing.T) {
	kubelet := []byte("kubelet")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "kubelet.sha256"):
			_, _ = fmt.Fprintf(w, "%x", sha256.Sum256(kubelet))
		case strings.HasSuffix(r.URL.Path, "kubelet"):
			_, _ = w.Write(kubelet)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	before := releases
	releases = server.URL
	t.Cleanup(func() { releases = before })

	c := testCache(t)
	c.programs, c.source = node, t.TempDir()
	if _, err := install(t.Context(), Options{From: sources, Log: io.Discard}, []*cache{c}); err == nil || !strings.Contains(err.Error(), "go list of the node") {
		t.Errorf("got error %v, want one from the build", err)
	}
	if left, _ := filepath.Glob(c.dir() + "*/*"); left != nil {
		t.Errorf("the download left %v", left)
	}
}

// The error for an unknown source names it.
func TestInstall_UnknownSource(t *testing.T) {
	_, err := EnsureNode(t.Context(), Options{From: []Source{"moon"}})
	if err == nil || !strings.Contains(err.Error(), `"moon"`) {
		t.Errorf("got error %v", err)
	}
}

// A canceled installation does not fall back to a build.
func TestInstall_CanceledDoesNotBuild(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var log strings.Builder
	if _, err := install(ctx, Options{From: sources, Log: &log}, []*cache{testCache(t)}); err == nil {
		t.Error("no error")
	}
	if strings.Contains(log.String(), "building") {
		t.Errorf("did not stop: %q", log.String())
	}
}

// testCache returns a cache for this source tree in a temporary directory.
func testCache(t *testing.T) *cache {
	t.Helper()
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	c, err := openCache(controlPlane)
	fixture.Must(t, err)
	return c
}
