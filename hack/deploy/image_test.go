package main

import (
	"archive/tar"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	memory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func imageOf(t *testing.T, arch, manager string) v1.Image {
	t.Helper()
	image, err := assemble(arch, []byte(manager), []byte("plugin"))
	must(t, err)
	return image
}

func filesOf(t *testing.T, image v1.Image) map[string]string {
	t.Helper()
	files, r := map[string]string{}, tar.NewReader(mutate.Extract(image))
	for header, err := r.Next(); err == nil; header, err = r.Next() {
		content, err := io.ReadAll(r)
		must(t, err)
		files[header.Name] = string(content)
	}
	return files
}

// The image has both programs and CA certificates, and the Dockerfile's user, entrypoint and labels.
func TestImage_MatchesDockerfile(t *testing.T) {
	image := imageOf(t, "amd64", "controller")
	files := filesOf(t, image)
	if files["manager"] != "controller" || files["usr/local/bin/kubectl-distlock"] != "plugin" {
		t.Error("a program is missing")
	}
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(files["etc/ssl/certs/ca-certificates.crt"])) {
		t.Error("there are no CA certificates")
	}
	config, err := image.ConfigFile()
	must(t, err)
	dockerfile, err := os.ReadFile("../../Dockerfile")
	must(t, err)
	lines := []string{"USER " + config.Config.User + "\n", fmt.Sprintf("ENTRYPOINT %q\n", config.Config.Entrypoint)}
	for key, value := range config.Config.Labels {
		lines = append(lines, key+"="+value)
	}
	for _, line := range lines {
		if !strings.Contains(string(dockerfile), line) {
			t.Errorf("the Dockerfile does not contain %q", line)
		}
	}
}

// A push serves each architecture, and its tag changes only with the content. A tag in IMAGE follows the last push.
func TestRegistry_TagsByContent(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(memory.New(memory.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	to, err := parseRegistry(server.Listener.Addr().String() + "/distlock:dev")
	must(t, err)
	must(t, to.check(t.Context(), nil))
	push := func(manager string) string {
		tag, err := to.publish(t.Context(), "", "v1.2.0+build/7", []v1.Image{imageOf(t, "amd64", manager+" amd64"), imageOf(t, "arm64", manager+" arm64")})
		must(t, err)
		return tag.TagStr()
	}
	first, again, changed := push("old"), push("old"), push("new")
	if first != again || first == changed || !strings.HasPrefix(first, "v1.2.0_build_7-sha-") {
		t.Errorf("the tags are %s, %s for the same content, and %s for other content", first, again, changed)
	}
	for tag, want := range map[string]string{first: "old arm64", changed: "new arm64", "dev": "new arm64"} {
		image, err := remote.Image(to.Context().Tag(tag), remote.WithPlatform(v1.Platform{OS: "linux", Architecture: "arm64"}))
		must(t, err)
		if got := filesOf(t, image)["manager"]; got != want {
			t.Errorf("%s has the controller %q, want %q", tag, got, want)
		}
	}
}
