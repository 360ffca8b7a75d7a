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
	"path/filepath"
	"runtime"
	"time"
)

const (
	// probeTimeout limits the check for access to release downloads, so that an offline machine starts building within
	// seconds.
	probeTimeout = 5 * time.Second
	// downloadTimeout limits the whole download, about 200 MB.
	downloadTimeout = 15 * time.Minute
)

// releases is a variable so that tests can replace it.
var releases = "https://dl.k8s.io/release"

// download installs the official Kubernetes binaries of the pinned version into a directory.
func (c *cache) download(ctx context.Context, part string, log io.Writer) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("%s is released for linux only, not for %s", c.programs.released[0], runtime.GOOS)
	}
	if err := reachable(ctx, releaseOf(c.programs.released[0], c.version)+".sha256"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()

	for _, name := range c.programs.released {
		url := releaseOf(name, c.version)
		_, _ = fmt.Fprintf(log, "assets: downloading %s\n", url)
		if err := fetchVerified(ctx, url, filepath.Join(part, name)); err != nil {
			return err
		}
	}
	return c.addEtcd(ctx, part, log)
}

func releaseOf(program, version string) string {
	return fmt.Sprintf("%s/%s/bin/linux/%s/%s", releases, version, runtime.GOARCH, program)
}

func reachable(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	body, err := get(ctx, url)
	if err != nil {
		return err
	}
	return body.Close()
}

// fetchVerified downloads url to path, verifies its published SHA-256, and makes it executable.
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
