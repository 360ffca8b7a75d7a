package release

import (
	"archive/zip"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// A release has the three clients, and each package has its code and the license.
func TestRelease_ClientPackages(t *testing.T) {
	env.Tool(t, "pip")
	if _, err := exec.LookPath("npm"); err != nil {
		suite.MissingTool(t, "npm", "run `make test-tools`")
	}
	root, dir := env.Root(t), t.TempDir()
	run(t, root, nil, "hack/package-clients.sh "+dir)

	for file, source := range map[string]string{"DistLock.java": "clients/java/DistLock.java", "LICENSE": "LICENSE"} {
		if read(t, dir, file) != read(t, root, source) {
			t.Errorf("%s differs from %s", file, source)
		}
	}
	tarball := run(t, dir, nil, "tar -tzf distlock-node-*.tgz") // distlock-VERSION.tgz is the chart
	for _, file := range []string{"package/LICENSE", "package/distlock.mjs"} {
		if !strings.Contains(tarball, file+"\n") {
			t.Errorf("the npm tarball lacks %s:\n%s", file, tarball)
		}
	}
	name := strings.TrimSpace(run(t, dir, nil, "ls distlock-*-py3-none-any.whl"))
	wheel, err := zip.OpenReader(filepath.Join(dir, name))
	fixture.Must(t, err)
	defer func() { fixture.Must(t, wheel.Close()) }()
	for _, pattern := range []string{"*.dist-info/licenses/LICENSE", "distlock/__init__.py"} {
		if found, err := fs.Glob(wheel, pattern); len(found) != 1 {
			t.Errorf("the wheel lacks %s (%v)", pattern, err)
		}
	}
}
