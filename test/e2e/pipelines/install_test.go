package pipelines

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each stand-in for the plugin records where it came from. test/ecosystem builds the source with the real Go.
func TestGitHub_InstallsPlugin(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ref           string
		damaged, noGo bool
		want          string // empty if the step fails
	}{
		"release":         {ref: "v1.2.3", want: "release"},
		"wrong checksum":  {ref: "v1.2.3", damaged: true, want: "source"},
		"missing release": {ref: "v1.2.4", want: "source"},
		"branch":          {ref: "main", want: "source"},
		"no Go":           {ref: "main", noGo: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			tools := pathWith(t, "tar", "gzip", "cp")
			if !c.noGo {
				writeScript(t, filepath.Join(tools, "go"), `until [ "$1" = -o ]; do shift; done; [ -d "$3" ] && cp `+pluginFrom(t, "source")+` "$2"`)
			}
			r.githubJob(t, "kubectl-distlock --help", "PATH="+tools,
				"GITHUB_SERVER_URL="+serveRelease(t, c.damaged), "GITHUB_ACTION_REPOSITORY=acme/distlock", "GITHUB_ACTION_REF="+c.ref)
			if c.want == "" {
				r.expectStep(t, "main", 1)
				return
			}
			r.expectStep(t, "script", 0)
			r.expectReleased(t, 0)
			if origin := r.read(t, "origin"); origin != c.want {
				t.Errorf("the plugin is from the %s, want the %s", origin, c.want)
			}
		})
	}
}

// The release waits for a leftover process, and so comes after the runner has deleted the installed plugin.
func TestGitHub_InstalledPluginOutlastsJob(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.githubJob(t, "sleep 600 &", "PATH="+pathWith(t, "tar", "gzip", "sleep"), "INPUT_TTL=1h",
		"GITHUB_SERVER_URL="+serveRelease(t, false), "GITHUB_ACTION_REPOSITORY=acme/distlock", "GITHUB_ACTION_REF=v1.2.3")
	r.expectStep(t, "post", 0)
	r.touch(t, "cleanup")
	r.untilFree(t)
}

// pathWith returns a directory that has only the given programs.
func pathWith(t *testing.T, programs ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, program := range programs {
		path, err := exec.LookPath(program)
		fixture.Must(t, err)
		fixture.Must(t, os.Symlink(path, filepath.Join(dir, program)))
	}
	return dir
}

func writeScript(t *testing.T, path, script string) {
	t.Helper()
	fixture.Must(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700))
}

// pluginFrom returns the path of a plugin that writes origin to the file of that name.
func pluginFrom(t *testing.T, origin string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubectl-distlock")
	writeScript(t, path, fmt.Sprintf(`printf %s 1<>origin; exec %s "$@"`, origin, env.BuildPlugin(t)))
	return path
}

// serveRelease returns the URL of a server with the release v1.2.3 of acme/distlock.
func serveRelease(t *testing.T, damaged bool) string {
	t.Helper()
	archive, err := exec.CommandContext(t.Context(), "tar", "-czf", "-", "-C", filepath.Dir(pluginFrom(t, "release")), "kubectl-distlock").Output()
	fixture.Must(t, err)
	checksum := sha256.Sum256(archive)
	if damaged {
		checksum[0]++
	}
	name := fmt.Sprintf("kubectl-distlock-%s-%s.tar.gz", runtime.GOOS, runtime.GOARCH)
	mux := http.NewServeMux()
	for file, content := range map[string][]byte{name: archive, "checksums.txt": fmt.Appendf(nil, "%x  %s\n", checksum, name)} {
		mux.HandleFunc("/acme/distlock/releases/download/v1.2.3/"+file, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(content) })
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}
