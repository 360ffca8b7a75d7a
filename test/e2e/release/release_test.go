// Package release tests what users get from a release, and from the URL of the repository.
package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A release's manifests reference the image of its version.
func TestRelease_ManifestsReferenceVersionedImage(t *testing.T) {
	dir := t.TempDir()
	run(t, env.Root(t), nil, "hack/install-yaml.sh "+dir+" v1.2.3")
	for _, file := range []string{"install.yaml", "install-older.yaml"} {
		images := regexp.MustCompile(`(?m)^\s*(?:- )?image: (.*)$`).FindAllStringSubmatch(read(t, dir, file), -1)
		if len(images) != 1 || images[0][1] != "ghcr.io/distlock-dev/distlock:v1.2.3" {
			t.Errorf("%s: images %q", file, images)
		}
	}
}

// A release's notes are its section of the changelog.
func TestRelease_NotesFromChangelog(t *testing.T) {
	root := t.TempDir()
	write(t, root, "hack/release-notes.sh", read(t, env.Root(t), "hack/release-notes.sh"))
	write(t, root, "CHANGELOG.md", `# Changelog

## [Unreleased]

- Later.

## [1.2.3] - 2030-01-02

Read [this](docs/a.md#b)
first.

- One line
  and its end, with a [link](https://example.com/).
- Another.

## [1.2.30] - 2030-01-01
`)
	for version, want := range map[string]string{
		"v1.2.3": `Read [this](https://github.com/distlock-dev/distlock/blob/v1.2.3/docs/a.md#b) first.

- One line and its end, with a [link](https://example.com/).
- Another.
`,
		"v1.3.0-rc.1": "- Later.\n",
		"v1.2.30":     "release-notes: CHANGELOG.md says nothing below \"## [1.2.30]\"\n",
		"v1.3.0":      "release-notes: CHANGELOG.md says nothing below \"## [1.3.0]\"\n",
	} {
		if got := run(t, root, nil, "bash hack/release-notes.sh "+version+" 2>&1 || true"); got != want {
			t.Errorf("%s: %q, want %q", version, got, want)
		}
	}
}

// The workflow attests the files in checksums.txt, so that list must have every further file of the release.
func TestRelease_EveryFileHasChecksum(t *testing.T) {
	type extraFile struct {
		Glob string `json:"glob"`
		Name string `json:"name_template"`
	}
	var config struct {
		Checksum, Release struct {
			Files []extraFile `json:"extra_files"`
		}
	}
	fixture.Must(t, yaml.Unmarshal([]byte(read(t, env.Root(t), ".goreleaser.yaml")), &config))
	if len(config.Release.Files) == 0 {
		t.Fatal("the release has no further files")
	}
	for _, released := range config.Release.Files {
		hasChecksum := slices.ContainsFunc(config.Checksum.Files, func(listed extraFile) bool {
			matches, _ := filepath.Match(listed.Glob, released.Glob)
			return matches && listed.Name == released.Name
		})
		if !hasChecksum {
			t.Errorf("%s has no checksum", released.Glob)
		}
	}
}

// The image is built from all the sources that its programs need.
func TestRelease_ImageHasAllSources(t *testing.T) {
	root := env.Root(t)
	ignored := strings.Split(read(t, root, ".dockerignore"), "\n")
	var copied []string
	for _, m := range regexp.MustCompile(`(?m)^COPY ([a-z/]+)/ \S+$`).FindAllStringSubmatch(read(t, root, "Dockerfile"), -1) {
		copied = append(copied, m[1])
		if !slices.Contains(ignored, "!"+m[1]) {
			t.Errorf(".dockerignore keeps %s from the Dockerfile", m[1])
		}
	}
	needed := run(t, root, nil, `go list -deps -f '{{with .Module}}{{if .Main}}{{$.ImportPath}}{{end}}{{end}}' . ./cmd/kubectl-distlock`)
	for pkg := range strings.FieldsSeq(needed) {
		dir, below := strings.CutPrefix(pkg, "github.com/distlock-dev/distlock/")
		if below && !slices.ContainsFunc(copied, func(c string) bool { return strings.HasPrefix(dir+"/", c+"/") }) {
			t.Errorf("the Dockerfile does not copy %s", dir)
		}
	}
}

// run runs a script in a directory, with additional variables, and returns what it prints.
func run(t *testing.T, dir string, variables []string, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-euc", script)
	var stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), variables...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return string(out)
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, name))
	fixture.Must(t, err)
	return string(content)
}

func write(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	fixture.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	fixture.Must(t, os.WriteFile(path, []byte(content), 0o644))
}
