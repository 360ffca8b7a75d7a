package assets

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// offline simulates a machine without release downloads or Go, with a cached etcd. The
// given package managers install a fake Kubernetes 1.34.3 if they are asked for exactly that.
func offline(t *testing.T, managers ...string) {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	before := releases
	releases = server.URL
	t.Cleanup(func() { releases = before; server.Close() })
	t.Setenv("KUBEBUILDER_ASSETS", "")
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	seedCache(t, etcd)
	path := t.TempDir()
	for _, name := range managers {
		writeScript(t, filepath.Join(path, name), `#!/bin/sh
PATH='`+os.Getenv("PATH")+`'
case "$*" in *"--override-channels --channel conda-forge "*"kubernetes-server==1.34.3 kubernetes-client==1.34.3") ;; *) echo no such package; exit 1;; esac
mkdir "$5" && cp -R '`+fakeBinDir(t, "v1.34.3", Names[1:]...)+`' "$5/bin"`)
	}
	t.Setenv("PATH", path)
}

func seedCache(t *testing.T, what programs) string {
	t.Helper()
	c, err := openCache(what)
	if err == nil {
		err = os.CopyFS(c.dir(), os.DirFS(fakeBinDir(t, c.version, what.names...)))
	}
	fixture.Must(t, err)
	return c.dir()
}

// conda-forge is preferred to a source build.
func TestSources_CondaForgeBeforeBuild(t *testing.T) {
	for _, manager := range []string{"micromamba", "mamba", "conda"} {
		t.Run(manager, func(t *testing.T) {
			offline(t, manager)
			for _, cached := range []bool{false, true} {
				var log strings.Builder
				dir, err := Ensure(t.Context(), Options{Log: &log})
				if err != nil || Missing(dir) != nil {
					t.Fatalf("directory %q, error %v", dir, err)
				}
				if !strings.Contains(log.String(), "using kube-apiserver 1.34.3, etcd 3.6.0 (source: conda-forge)") ||
					strings.Contains(log.String(), "building") || strings.Contains(log.String(), "source download") == cached {
					t.Errorf("cached: %t, log:\n%s", cached, &log)
				}
			}
		})
	}
}

// The newest cached control plane is the default.
func TestSources_NewestCachedIsDefault(t *testing.T) {
	offline(t)
	for _, version := range []string{newestOnConda, Newest} {
		want := seedCache(t, controlPlanes[version])
		if got, err := Find(t.Context()); got != want {
			t.Errorf("got %q and error %v, want %q", got, err, want)
		}
	}
}

// A requested version is never replaced by another.
func TestSources_RequestedVersionNotSubstituted(t *testing.T) {
	offline(t, "micromamba")
	t.Setenv("KUBEBUILDER_ASSETS", seedCache(t, controlPlanes[newestOnConda]))
	for version, want := range map[string]string{Newest: exec.ErrNotFound.Error(), "1.33": "no such package"} {
		if dir, err := Ensure(t.Context(), Options{Kubernetes: version}); !errors.Is(err, ErrNone) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: directory %q, error %v, want an error with %q", version, dir, err, want)
		}
	}
}

// Without a package manager, the error suggests one.
func TestSources_NoPackageManager(t *testing.T) {
	offline(t)
	if _, err := Ensure(t.Context(), Options{Kubernetes: "1.32"}); err == nil || !strings.Contains(err.Error(), "install micromamba") {
		t.Errorf("got error %v", err)
	}
}

// The pinned release is preferred to conda-forge.
func TestSources_ReleaseBeforeCondaForge(t *testing.T) {
	offline(t, "micromamba")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := []byte("#!/bin/sh\necho Kubernetes " + strings.Split(r.URL.Path, "/")[1])
		if strings.HasSuffix(r.URL.Path, ".sha256") {
			body = fmt.Appendf(nil, "%x", sha256.Sum256(body))
		}
		_, _ = w.Write(body)
	}))
	t.Cleanup(server.Close)
	releases = server.URL
	source := FromDownload
	if runtime.GOOS != "linux" { // Kubernetes releases its servers only for Linux
		source = FromConda
	}
	var log strings.Builder
	_, err := Ensure(t.Context(), Options{Kubernetes: "1.34", Log: &log})
	if want := fmt.Sprintf("kube-apiserver 1.34.3, etcd 3.6.0 (source: %s)", source); err != nil || !strings.Contains(log.String(), want) {
		t.Errorf("error %v, want %q in:\n%s", err, want, &log)
	}
}

// A pinned version can be given in full.
func TestSources_FullVersionAccepted(t *testing.T) {
	offline(t)
	want := seedCache(t, controlPlane)
	full, _, _ := strings.Cut(filepath.Base(want), "-")
	minor := full[:strings.LastIndex(full, ".")]
	for _, typed := range []string{full, full[1:], minor, minor[1:]} {
		if got, err := Ensure(t.Context(), Options{Kubernetes: typed}); got != want {
			t.Errorf("%s: got %q and error %v, want %q", typed, got, err, want)
		}
	}
}
