package assets

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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
	if _, err := Ensure(t.Context(), Options{Kubernetes: "1.31"}); err == nil || !strings.Contains(err.Error(), `"1.31": set KUBERNETES to one of 1.32, 1.33, 1.34, 1.35, 1.36, 1.37, 1.38, newest`) {
		t.Errorf("got error %v", err)
	}
}

// Each other version of the control plane has its own directory.
func TestCache_DirectoryPerVersion(t *testing.T) {
	t.Setenv("DISTLOCK_CACHE", t.TempDir())
	for _, minor := range []string{"1.32", "1.33", "1.34", "1.35", "1.36", "1.38"} {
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
