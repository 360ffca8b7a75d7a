package main

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// A Docker configuration hides a Podman login only if it has its own for the registry.
func TestLogins_DockerThenPodman(t *testing.T) {
	login := func(key, user string) string {
		return fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, key, base64.StdEncoding.EncodeToString([]byte(user+":secret")))
	}
	for _, tc := range []struct{ repository, docker, podman, want string }{
		{"example.com/team/distlock", "{}", login("example.com", "podman"), "[podman]"},
		{"example.com/team/distlock", login("example.org", "docker"), login("example.com/team", "podman"), "[podman]"},
		{"example.com/team/distlock", login("example.com", "docker"), login("example.com", "podman"), "[docker]"},
		{"example.com/team/distlock", "{}", login("example.com/other", "podman"), "[]"},
		{"docker.io/team/distlock", "{}", login("docker.io", "podman"), "[podman]"},
		{"example.com/team/distlock", "{}", "{", "reading the Podman login in"},
	} {
		home := t.TempDir()
		t.Setenv("HOME", home)
		t.Setenv("DOCKER_CONFIG", filepath.Join(home, ".docker"))
		for _, variable := range []string{"XDG_RUNTIME_DIR", "XDG_CONFIG_HOME", "REGISTRY_AUTH_FILE"} {
			t.Setenv(variable, "")
		}
		for file, content := range map[string]string{".docker/config.json": tc.docker, ".config/containers/auth.json": tc.podman} {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(home, file)), 0o700))
			must(t, os.WriteFile(filepath.Join(home, file), []byte(content), 0o600))
		}
		repository, err := name.NewRepository(tc.repository)
		must(t, err)
		found := &authn.AuthConfig{}
		authenticator, err := logins.Resolve(repository)
		if err == nil {
			found, err = authenticator.Authorization()
		}
		wantResult(t, tc.docker+tc.podman, []string{found.Username}, err, tc.want)
	}
}
