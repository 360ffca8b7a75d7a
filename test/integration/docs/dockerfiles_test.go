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
	must(t, err)
	for _, name := range append(dockerfiles, "Dockerfile") {
		t.Run(name, func(t *testing.T) {
			text, err := fs.ReadFile(tree, name)
			must(t, err)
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
	must(t, err)
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	must(t, err)
	matcher, err := patternmatcher.New(patterns)
	must(t, err)
	must(t, fs.WalkDir(tree, source, func(path string, entry fs.DirEntry, err error) error {
		must(t, err)
		if ignored, err := matcher.MatchesOrParentMatches(path); ignored || err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(tree, path)
		must(t, err)
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(stage, path)), 0o700))
		files++
		return os.WriteFile(filepath.Join(stage, path), content, 0o600)
	}))
	return files
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
