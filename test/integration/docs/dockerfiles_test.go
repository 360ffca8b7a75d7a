package docs

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	// copyFromContext skips other stages, and the binaries that a release puts in its own context.
	copyFromContext = regexp.MustCompile(`(?m)^COPY ([^-$].*) \S+$`)
	goBuild         = regexp.MustCompile(`go build .* -o \S+ (.*)`)
)

// Every Dockerfile finds its sources in the build context.
func TestDockerfiles_SourcesInBuildContext(t *testing.T) {
	tree := os.DirFS(env.Root(t))
	dockerfiles, err := fs.Glob(tree, "*/*/Dockerfile")
	fixture.Must(t, err)
	for _, name := range append(dockerfiles, "Dockerfile") {
		t.Run(name, func(t *testing.T) {
			text, err := fs.ReadFile(tree, name)
			fixture.Must(t, err)
			stage := t.TempDir()
			for _, instruction := range copyFromContext.FindAllStringSubmatch(string(text), -1) {
				for source := range strings.FieldsSeq(instruction[1]) {
					if copyUnignored(t, tree, filepath.Clean(source), stage) == 0 {
						t.Errorf(".dockerignore excludes %s", source)
					}
				}
			}
			for _, build := range goBuild.FindAllStringSubmatch(string(text), -1) {
				list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-C", stage, "-deps", "-f={{/**/}}"}, strings.Fields(build[1])...)...)
				if out, err := list.CombinedOutput(); err != nil {
					t.Errorf("the copied files lack a package or an embedded file: %v\n%s", err, out)
				}
			}
		})
	}
}

// copyUnignored copies the files below source that Docker would send, and returns their number.
func copyUnignored(t *testing.T, tree fs.FS, source, stage string) (files int) {
	t.Helper()
	text, err := fs.ReadFile(tree, ".dockerignore")
	fixture.Must(t, err)
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	fixture.Must(t, err)
	matcher, err := patternmatcher.New(patterns)
	fixture.Must(t, err)
	fixture.Must(t, fs.WalkDir(tree, source, func(path string, entry fs.DirEntry, err error) error {
		fixture.Must(t, err)
		if ignored, err := matcher.MatchesOrParentMatches(path); ignored || err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(tree, path)
		fixture.Must(t, err)
		fixture.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(stage, path)), 0o700))
		files++
		return os.WriteFile(filepath.Join(stage, path), content, 0o600)
	}))
	return files
}
