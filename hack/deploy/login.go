package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// logins prefers Docker's login for a registry to Podman's. The default keychain alone reads Podman's file only if Docker
// has no configuration at all.
var logins = authn.NewMultiKeychain(authn.DefaultKeychain, podmanLogins{})

// podmanLogins reads the files that podman login writes.
type podmanLogins struct{}

// Resolve returns the login for a repository, for the closest namespace above it, or for its registry.
func (podmanLogins) Resolve(target authn.Resource) (authn.Authenticator, error) {
	repository := strings.Replace(target.String(), name.DefaultRegistry, "docker.io", 1)
	for _, file := range podmanFiles() {
		content, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var saved struct{ Auths map[string]authn.AuthConfig }
		if err == nil {
			err = json.Unmarshal(content, &saved)
		}
		if err != nil {
			return nil, fmt.Errorf("reading the Podman login in %s: %w", file, err)
		}
		for key := repository; key != "."; key = path.Dir(key) {
			if login, found := saved.Auths[key]; found {
				return authn.FromConfig(login), nil
			}
		}
	}
	return authn.Anonymous, nil
}

// podmanFiles returns the files in which Podman looks for a login, in its order.
func podmanFiles() []string {
	if file := os.Getenv("REGISTRY_AUTH_FILE"); file != "" {
		return []string{file}
	}
	var files []string
	if runtime := os.Getenv("XDG_RUNTIME_DIR"); runtime != "" {
		files = append(files, filepath.Join(runtime, "containers", "auth.json"))
	}
	config := cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(os.Getenv("HOME"), ".config"))
	return append(files, filepath.Join(config, "containers", "auth.json"))
}
