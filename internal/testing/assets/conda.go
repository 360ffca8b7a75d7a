package assets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// fromConda installs conda-forge's Kubernetes and a source build of etcd into a directory.
func (c *cache) fromConda(ctx context.Context, part string, log io.Writer) error {
	conda, err := findConda()
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(log, "assets: installing Kubernetes %s from conda-forge with %s\n", c.version, conda)
	const environment = "conda"
	pin := "==" + strings.TrimPrefix(c.version, "v")
	download, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	cmd := exec.CommandContext(download, conda, "create", "--yes", "--quiet", "--prefix", filepath.Join(part, environment),
		"--override-channels", "--channel", "conda-forge", "--no-deps", "kubernetes-server"+pin, "kubernetes-client"+pin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s create: %w: %s", conda, err, bytes.TrimSpace(out))
	}
	for _, name := range c.programs.released {
		if err := os.Symlink(filepath.Join(environment, "bin", name), filepath.Join(part, name)); err != nil {
			return err
		}
	}
	return c.addEtcd(ctx, part, log)
}

func findConda() (string, error) {
	for _, name := range []string{"micromamba", "mamba", "conda"} {
		if _, err := exec.LookPath(name); err == nil {
			return name, nil
		}
	}
	return "", errors.New("install micromamba, mamba or conda and add it to PATH")
}
