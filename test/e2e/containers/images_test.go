package containers

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/distlock-dev/distlock/internal/testing/build"
	realnode "github.com/distlock-dev/distlock/test/framework/node"
)

// The application in the manual's examples, and a release of it that always fails.
const (
	imageShop       = "example.com/shop:1"
	imageBrokenShop = "example.com/shop:2"
)

// image has static Go programs and little else, like distroless/static.
type image struct {
	name string
	// programs maps paths in the image to their packages, relative to the root.
	programs map[string]string
	config   v1.Config
}

// buildImages writes the archives of the workloads' images into a directory.
func buildImages(ctx context.Context, dir string) error {
	shop := map[string]string{"shop": "test/e2e/containers/shop", "bin/sh": "test/e2e/containers/sh"}
	for _, i := range []image{
		{name: "docker.io/library/busybox:1.37", programs: map[string]string{"bin/sleep": "test/e2e/containers/sleep"}, config: v1.Config{Env: []string{"PATH=/bin"}}},
		{name: imageWork, programs: map[string]string{
			"work": "test/e2e/containers/work", "bin/coupons": "examples/coupons", "bin/kubectl-distlock": "cmd/kubectl-distlock",
		}, config: v1.Config{Env: []string{"PATH=/bin"}}},
		{name: imageShop, programs: shop, config: v1.Config{Entrypoint: []string{"/shop"}}},
		{name: imageBrokenShop, programs: shop, config: v1.Config{Entrypoint: []string{"/shop"}, Env: []string{"BROKEN=true"}}},
		{name: realnode.SandboxImage, programs: map[string]string{"pause": "test/framework/node/pause"}, config: v1.Config{Entrypoint: []string{"/pause"}}},
	} {
		if err := i.build(ctx, dir); err != nil {
			return fmt.Errorf("image %s: %w", i.name, err)
		}
	}
	return nil
}

func (i image) build(ctx context.Context, dir string) error {
	files := map[string][]byte{"etc/passwd": []byte("root:x:0:0::/:/\nnonroot:x:65532:65532::/:/\n")}
	for path, pkg := range i.programs {
		program, err := compile(ctx, filepath.Join(root, pkg))
		if err != nil {
			return err
		}
		files[path] = program
	}
	layer, err := layerOf(files)
	if err != nil {
		return err
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: i.config})
	if err != nil {
		return err
	}
	if img, err = mutate.AppendLayers(img, layer); err != nil {
		return err
	}
	tag, err := name.NewTag(i.name)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(filepath.Join(dir, filepath.Base(tag.RepositoryStr())+"-"+tag.TagStr()+".tar"), tag, img)
}

// compile compiles a package of any module in the tree, as the Dockerfile does.
func compile(ctx context.Context, pkg string) ([]byte, error) {
	program := filepath.Join(os.TempDir(), fmt.Sprintf("distlock-build-%d", os.Getpid()))
	defer func() { _ = os.Remove(program) }()
	if err := build.Program(ctx, pkg, program, build.Options{Flags: []string{"-trimpath"}, Env: []string{"CGO_ENABLED=0", "GOOS=linux"}}); err != nil {
		return nil, err
	}
	return os.ReadFile(program)
}

// layerOf returns a layer with executable files and a world-writable /tmp.
func layerOf(files map[string][]byte) (v1.Layer, error) {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	if err := w.WriteHeader(&tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}); err != nil {
		return nil, err
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(path, "/"), Mode: 0o755, Size: int64(len(files[path]))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(files[path]); err != nil {
			return nil, err
		}
	}
	return static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer), w.Close()
}
