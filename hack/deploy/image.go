package main

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// architectures returns the architectures to build for, sorted: those in ARCH, or else those of the Linux nodes.
func architectures(requested string, nodes []node) ([]string, error) {
	all := strings.FieldsFunc(requested, func(r rune) bool { return r == ',' || r == ' ' })
	for _, arch := range all {
		if known := []string{"amd64", "arm", "arm64", "ppc64le", "riscv64", "s390x"}; !slices.Contains(known, arch) {
			return nil, fmt.Errorf("ARCH is %q: use one or more of %s", requested, strings.Join(known, ","))
		}
	}
	if len(all) == 0 {
		for _, n := range nodes {
			if info := n.Status.NodeInfo; info.OperatingSystem == "linux" {
				all = append(all, info.Architecture)
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.New("the cluster has no Linux node with a kubelet (that of make up already has DistLock, and runs no Deployments): add one, or name the architecture, as in ARCH=amd64")
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// compile builds packages as the Dockerfile does. Like -o, out is a file or a directory.
func compile(ctx context.Context, out, version string, variables []string, packages ...string) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -X main.version=" + version, "-o", out}, packages...)...)
	cmd.Env = slices.Concat(os.Environ(), variables, []string{"CGO_ENABLED=0"})
	return show(cmd)
}

// buildImage compiles the controller and the plugin below dir, and returns their image.
func buildImage(ctx context.Context, dir, version, arch string) (v1.Image, error) {
	fmt.Printf("Building the image for linux/%s. The first build takes a few minutes.\n", arch)
	dir = filepath.Join(dir, arch)
	if err := compile(ctx, dir+"/", version, []string{"GOOS=linux", "GOARCH=" + arch}, ".", "./cmd/kubectl-distlock"); err != nil {
		return nil, err
	}
	manager, managerErr := os.ReadFile(filepath.Join(dir, "distlock"))
	plugin, pluginErr := os.ReadFile(filepath.Join(dir, "kubectl-distlock"))
	if err := errors.Join(managerErr, pluginErr); err != nil {
		return nil, err
	}
	return assemble(arch, manager, plugin)
}

// file is an entry of a layer. The path of a directory ends with a slash.
type file struct {
	path    string
	mode    int64
	content []byte
}

// assemble returns an image that runs like the Dockerfile's. It has no timestamps, so equal programs give equal digests.
func assemble(arch string, manager, plugin []byte) (v1.Image, error) {
	layer, err := layerOf([]file{
		{"etc/", 0o755, nil},
		{"etc/passwd", 0o644, []byte("root:x:0:0::/:/sbin/nologin\nnonroot:x:65532:65532::/:/sbin/nologin\n")},
		{"etc/ssl/", 0o755, nil},
		{"etc/ssl/certs/", 0o755, nil},
		{"etc/ssl/certs/ca-certificates.crt", 0o644, certificates()},
		{"manager", 0o755, manager},
		{"tmp/", 0o1777, nil},
		{"usr/", 0o755, nil},
		{"usr/local/", 0o755, nil},
		{"usr/local/bin/", 0o755, nil},
		{"usr/local/bin/kubectl-distlock", 0o755, plugin},
	})
	if err != nil {
		return nil, err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{
		User: "65532:65532", Entrypoint: []string{"/manager"}, Env: []string{"PATH=/usr/local/bin"},
		Labels: map[string]string{"org.opencontainers.image.source": "https://github.com/distlock-dev/distlock", "org.opencontainers.image.licenses": "Apache-2.0"},
	}})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, layer)
}

// certificates returns Mozilla's root certificates as PEM, for hubs with a public certificate. It omits roots with a
// distrust date, which that format cannot express.
func certificates() (all []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}

func layerOf(files []file) (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: f.path, Mode: f.mode, Size: int64(len(f.content))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }, tarball.WithCompressedCaching)
}
