package main

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// defaultRepository is the image's name in the manifests. A loaded image keeps it.
const defaultRepository = "ghcr.io/distlock-dev/distlock"

// publisher makes images available to the nodes.
type publisher interface {
	// check fails early if publish could not succeed for these architectures.
	check(ctx context.Context, archs []string) error
	// publish takes one image per architecture, and returns their name. It may write files to dir.
	publish(ctx context.Context, dir, version string, images []v1.Image) (name.Tag, error)
}

// publisherFor returns the registry in IMAGE if that is set, and otherwise the local cluster's loader.
func publisherFor(image string, c *cluster) (publisher, error) {
	if image != "" {
		return parseRegistry(image)
	}
	if l, ok := loaderFor(c.nodes); ok {
		return l, nil
	}
	return nil, fmt.Errorf("IMAGE is not set on the command line, and context %q is not a kind, minikube or k3d cluster: "+
		"name a repository that its nodes can pull from, as in `make deploy IMAGE=registry.example.com/distlock`", c.context)
}

// notInTag matches the characters that an image tag can't contain.
var notInTag = regexp.MustCompile(`^[.-]|[^\w.-]`)

// contentTag returns a tag that changes with the content, so that applying it causes a rollout only after a change. It
// starts with the version, which doctor compares with the plugin's.
func contentTag(repository name.Repository, version string, content interface{ Digest() (v1.Hash, error) }) (name.Tag, error) {
	digest, err := content.Digest()
	if err != nil {
		return name.Tag{}, err
	}
	return repository.Tag(fmt.Sprintf("%.100s-sha-%.12s", notInTag.ReplaceAllString(version, "_"), digest.Hex)), nil
}

func (l loader) check(ctx context.Context, archs []string) error {
	if len(archs) > 1 {
		return fmt.Errorf("%s loads one architecture, but %s are needed: set IMAGE to use a registry", l.program, strings.Join(archs, " and "))
	}
	if err := l.checkDockerDesktop(ctx); err != nil {
		return err
	}
	if _, err := exec.LookPath(l.program); err != nil {
		return fmt.Errorf("this is a %[1]s cluster, but %[1]s is not in the PATH: install it, or set IMAGE to use a registry", l.program)
	}
	return nil
}

func (l loader) publish(ctx context.Context, dir, version string, images []v1.Image) (name.Tag, error) {
	tag, err := contentTag(name.MustParseReference(defaultRepository).Context(), version, images[0])
	if err != nil {
		return tag, err
	}
	archive := filepath.Join(dir, "distlock.tar")
	if err := tarball.WriteToFile(archive, tag, images[0]); err != nil {
		return tag, err
	}
	fmt.Printf("Loading %s with %s.\n", tag, l.program)
	if err := show(exec.CommandContext(ctx, l.program, append(l.args, archive)...)); err != nil {
		return tag, fmt.Errorf("cannot load the image: check that %s manages this cluster, or set IMAGE to use a registry: %w", l.program, err)
	}
	return tag, nil
}

// registry is a repository to push to. If the tag is not empty, the image gets it in addition to its content tag.
type registry struct{ name.Tag }

func parseRegistry(image string) (registry, error) {
	// Without a host, the image would go to Docker Hub, which the user may not intend.
	tag, err := name.NewTag(image, name.WithDefaultRegistry(""), name.WithDefaultTag(""))
	if err != nil || tag.RegistryStr() == "" {
		return registry{}, fmt.Errorf("IMAGE is %q: use HOST/REPOSITORY in lower case and without a digest, such as registry.example.com/distlock", image)
	}
	return registry{tag}, nil
}

func (r registry) check(context.Context, []string) error {
	if err := remote.CheckPushPermission(r.Context().Tag("check"), logins, http.DefaultTransport); err != nil {
		return fmt.Errorf("IMAGE is %q, to which you cannot push: check the name, and log in with docker login or podman login: %w", r.Context(), err)
	}
	return nil
}

func (r registry) publish(ctx context.Context, _, version string, images []v1.Image) (name.Tag, error) {
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for _, image := range images {
		config, err := image.ConfigFile()
		if err != nil {
			return name.Tag{}, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	tag, err := contentTag(r.Context(), version, index)
	if err != nil {
		return tag, err
	}
	fmt.Printf("Pushing %s.\n", tag)
	with := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(logins)}
	if err = remote.WriteIndex(tag, index, with...); err == nil && r.TagStr() != "" {
		err = remote.Tag(r.Tag, index, with...)
	}
	return tag, err
}
