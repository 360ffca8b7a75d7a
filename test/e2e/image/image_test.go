// Package image tests `make image`. The base images are stand-ins, so it needs no registry.
package image

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// wrapper runs buildah without pulls, with its storage in $WORK. It mounts the host's shell, Go toolchain and caches
// in place of the golang base image.
const wrapper = `#!/bin/sh -e
command=$1
shift
if [ "$command" = build ]; then
  set -- --pull-never --isolation chroot --volume "$(go env GOROOT):/goroot:ro" \
    --volume "$(go env GOMODCACHE):/modules" --volume "$(go env GOCACHE):/cache" "$@"
  for dir in /bin /lib /lib64 /usr/bin /usr/lib /usr/lib64; do
    [ ! -e $dir ] || set -- --volume "$(realpath $dir):$dir:ro" "$@"
  done
fi
case $command in build | from | commit) set -- --signature-policy "$WORK/policy.json" "$@" ;; esac
export TMPDIR="$WORK" CONTAINERS_REGISTRIES_CONF="$WORK/registries.conf"
# An unpacked buildah needs its libraries in a private linker cache, because it restarts itself without its environment.
/sbin/ldconfig -X -i -C "$WORK/ld.so.cache" "$PREFIX"/usr/lib/*-linux-gnu "$PREFIX"/lib/*-linux-gnu 2>/dev/null
exec unshare --mount sh -ec 'mount --bind "$WORK/ld.so.cache" /etc/ld.so.cache; exec "$@"' - \
  "$PREFIX/usr/bin/buildah" --root "$WORK/root" --runroot "$WORK/run" --storage-driver vfs "$command" "$@"
`

// standIns creates the Dockerfile's base images.
const standIns = `
buildah commit --quiet "$(buildah from scratch)" gcr.io/distroless/static:nonroot
golang=$(buildah from scratch)
mkdir "$(buildah mount $golang)/tmp"
buildah config --env PATH=/goroot/bin:/bin --env GOMODCACHE=/modules --env GOCACHE=/cache --env GOPROXY=off \
  --env GOFLAGS=-gcflags=all=-dwarf=false $golang # as under make, so that the build cache applies
buildah commit --quiet $golang docker.io/library/golang:1.27
`

// The unmodified Dockerfile builds with buildah, and both programs run in the image and report its version.
func TestImage_Buildah_Slow(t *testing.T) {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("buildah needs root on Linux to mount the stand-in base image")
	}
	prefix, work := "", t.TempDir()
	if _, err := os.Stat("/usr/bin/buildah"); err != nil {
		prefix = filepath.Join(env.Root(t), "bin", "buildah")
		if _, err := os.Stat(prefix); err != nil {
			suite.MissingTool(t, "buildah", "run `make test-tools`")
		}
	}
	for name, content := range map[string]string{
		"buildah": wrapper, "policy.json": `{"default": [{"type": "insecureAcceptAnything"}]}`, "registries.conf": `unqualified-search-registries = ["docker.io"]`,
	} {
		fixture.Must(t, os.WriteFile(filepath.Join(work, name), []byte(content), 0o700))
	}
	run := func(script string) string {
		out, err := shell(t, script, "WORK="+work, "PREFIX="+prefix, "PATH="+work+":"+os.Getenv("PATH"))
		if err != nil {
			t.Fatalf("%s\n%v\n%s", script, err, out)
		}
		return out
	}
	run("go mod download" + standIns + "make image CONTAINER_TOOL=buildah IMAGE=localhost/distlock:test VERSION=v1.2.3")

	got := run(`buildah inspect --type image --format '{{.OCIv1.Config.User}} {{.OCIv1.Config.Entrypoint}} ' localhost/distlock:test
		files=$(buildah mount "$(buildah from --pull-never localhost/distlock:test)")
		chroot --userspec 65532:65532 "$files" /manager --version
		chroot --userspec 65532:65532 "$files" /usr/local/bin/kubectl-distlock version`)
	if !strings.Contains(got, "65532:65532 [/manager]") || strings.Count(got, "v1.2.3") != 2 {
		t.Errorf("the image's user, entrypoint and versions are:\n%s", got)
	}
}

// The first tool that works builds the image, unless one is selected.
func TestImage_ToolSelection(t *testing.T) {
	for _, tc := range []struct{ working, selected, want string }{
		{"docker podman buildah", "", "built by docker"},
		{"podman buildah", "", "built by podman"},
		{"buildah", "", "built by buildah"},
		{"docker podman", "podman", "built by podman"},
		{"", "", "none of docker, podman and buildah works"},
		{"docker", "dokcer", `CONTAINER_TOOL is "dokcer"`},
	} {
		dir := t.TempDir()
		for _, tool := range []string{"docker", "podman", "buildah"} {
			script := fmt.Appendf(nil, "#!/bin/sh\n%t && echo built by %s\n", strings.Contains(tc.working, tool), tool)
			fixture.Must(t, os.WriteFile(filepath.Join(dir, tool), script, 0o700))
		}
		out, err := shell(t, "make image CONTAINER_TOOL="+tc.selected, "PATH="+dir+":"+os.Getenv("PATH"))
		if !strings.Contains(out, tc.want) || (err == nil) != strings.HasPrefix(tc.want, "built") {
			t.Errorf("%+v: %v: %s", tc, err, out)
		}
	}
}

// ARCH selects the platform. An exported ARCH, which other tools set to values such as x86_64, does not.
func TestImage_Architecture(t *testing.T) {
	dir := t.TempDir()
	for _, tool := range []string{"docker", "podman"} {
		fixture.Must(t, os.WriteFile(filepath.Join(dir, tool), []byte("#!/bin/sh\necho \"got $*\"\n"), 0o700))
	}
	for command, want := range map[string]string{
		"make image":                                        "got build --build-arg",
		"ARCH=x86_64 make image":                            "got build --build-arg",
		"make image ARCH=amd64":                             "got build --platform linux/amd64 --build-arg",
		"make image ARCH=amd64,arm64":                       "got build --platform linux/amd64,linux/arm64 --build-arg",
		"make image ARCH=arm64 CONTAINER_TOOL=podman":       "got build --platform linux/arm64 --build-arg",
		"make image ARCH=amd64,arm64 CONTAINER_TOOL=podman": `ARCH is "amd64,arm64"`,
	} {
		out, err := shell(t, command, "PATH="+dir+":"+os.Getenv("PATH"))
		if !strings.Contains(out, want) || (err == nil) != strings.HasPrefix(want, "got") {
			t.Errorf("%s: %v: %s", command, err, out)
		}
	}
}

// Docker is told to use BuildKit, so that it reports a missing buildx plugin instead of trying its legacy builder.
func TestImage_RequiresBuildKit(t *testing.T) {
	dir := t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "docker"), []byte("#!/bin/sh\necho \"BuildKit=$DOCKER_BUILDKIT\"\n"), 0o700))
	out, err := shell(t, "make image", "DOCKER_BUILDKIT=", "PATH="+dir+":"+os.Getenv("PATH"))
	if err != nil || !strings.Contains(out, "BuildKit=1") {
		t.Errorf("%v: %s", err, out)
	}
}

// shell runs a script at the root of the source tree, with additional variables.
func shell(t *testing.T, script string, variables ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-euc", script)
	cmd.Dir, cmd.Env = env.Root(t), append(os.Environ(), variables...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
