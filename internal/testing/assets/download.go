package assets

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

const (
	// reachTimeout is how long to wait for the answer whether releases can be downloaded.
	// So a machine without internet begins to build within seconds.
	reachTimeout = 5 * time.Second
	// downloadTimeout is for everything that is downloaded, about 200 MB.
	downloadTimeout = 15 * time.Minute
)

// These are variables so that tests can change them.
var (
	releases = "https://dl.k8s.io/release"
	// envtestIndex is what setup-envtest reads first.
	envtestIndex = "https://raw.githubusercontent.com/kubernetes-sigs/controller-tools/HEAD/envtest-releases.yaml"
)

// hack/tools/go.mod has the version of setupEnvtest.
const setupEnvtest = "sigs.k8s.io/controller-runtime/tools/setup-envtest"

// download puts released programs into part.
func (c *cache) download(ctx context.Context, part string, log io.Writer) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("%s is released for linux only, not for %s", c.what.released[0], runtime.GOOS)
	}
	if err := reachable(ctx, releaseOf(c.what.released[0], c.version)+".sha256"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()

	release := c.version
	if len(c.what.released) < len(c.what.names) {
		if err := c.fromEnvtest(ctx, part, log); err != nil {
			return err
		}
		// setup-envtest may provide an older patch release than the one in go.mod. Then
		// take all programs of that version.
		version, err := versionOf(ctx, filepath.Join(part, "kube-apiserver"))
		if err != nil {
			return err
		}
		release = "v" + version.String()
	}
	for _, name := range c.what.released {
		url := releaseOf(name, release)
		_, _ = fmt.Fprintf(log, "assets: downloading %s\n", url)
		if err := fetchVerified(ctx, url, filepath.Join(part, name)); err != nil {
			return err
		}
	}
	return nil
}

func releaseOf(program, version string) string {
	return fmt.Sprintf("%s/%s/bin/linux/%s/%s", releases, version, runtime.GOARCH, program)
}

// fromEnvtest puts etcd, kube-apiserver and kubectl into part.
func (c *cache) fromEnvtest(ctx context.Context, part string, log io.Writer) error {
	if err := reachable(ctx, envtestIndex); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(log, "assets: setup-envtest downloads etcd, kube-apiserver and kubectl")
	store, err := os.MkdirTemp(part, "envtest-")
	if err != nil {
		return err
	}
	defer removeAll(store)
	minor := strings.TrimPrefix(c.version[:strings.LastIndex(c.version, ".")], "v")
	cmd := exec.CommandContext(ctx, "go", "run", "-modfile=hack/tools/go.mod", setupEnvtest,
		"use", minor+".x", "--bin-dir", store, "-p", "path")
	cmd.Dir = c.tree
	cmd.Env = append(os.Environ(), "GOFLAGS=-mod=mod", "GOWORK=off")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("setup-envtest: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	for _, name := range []string{"etcd", "kube-apiserver", "kubectl"} {
		if err := os.Rename(filepath.Join(strings.TrimSpace(string(out)), name), filepath.Join(part, name)); err != nil {
			return fmt.Errorf("setup-envtest came without %s: %w", name, err)
		}
	}
	return nil
}

// removeAll removes a folder in which setup-envtest may have created read-only folders.
func removeAll(dir string) {
	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			_ = os.Chmod(path, 0o755)
		}
		return nil
	})
	_ = os.RemoveAll(dir)
}

func reachable(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	body, err := get(ctx, url)
	if err != nil {
		return err
	}
	return body.Close()
}

// fetchVerified downloads url to path and makes it executable. It first compares it with
// the SHA-256 that is published beside it.
func fetchVerified(ctx context.Context, url, path string) error {
	sum, err := get(ctx, url+".sha256")
	if err != nil {
		return err
	}
	defer func() { _ = sum.Close() }()
	want, err := io.ReadAll(io.LimitReader(sum, 1024))
	if err != nil {
		return fmt.Errorf("%s.sha256: %w", url, err)
	}
	body, err := get(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	digest := sha256.New()
	_, err = io.Copy(io.MultiWriter(file, digest), body)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	if got := hex.EncodeToString(digest.Sum(nil)); got != string(bytes.TrimSpace(want)) {
		return fmt.Errorf("%s has SHA-256 %s, not %s", url, got, bytes.TrimSpace(want))
	}
	return nil
}

// get returns the body of the response. It fails unless the status is OK.
func get(ctx context.Context, url string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		return nil, fmt.Errorf("%s: %s", url, response.Status)
	}
	return response.Body, nil
}
