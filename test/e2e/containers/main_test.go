package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
	realnode "github.com/distlock-dev/distlock/test/framework/node"
)

// imageWork is on every node. It has /work and, in the PATH, coupons and kubectl-distlock.
const imageWork = "distlock.dev/work:e2e"

// All tests share these variables. DistLock is installed, and both replicas are ready.
var (
	testSite site
	c        client.WithWatch // has the admin's access, and knows DistLock's types
)

func TestMain(m *testing.M) {
	fixture.Timeout = waitTimeout
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

// run runs the tests on kind if Docker is available, and otherwise on nodes in an sandbox.
func run(m *testing.M) (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	suite.IgnoreSurroundings()
	if realnode.InSandbox() {
		return runOn(ctx, m, startLocalSite, realnode.Disk)
	}
	dir, err := temporary.New("distlock-e2e-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	docker := exec.CommandContext(ctx, "docker", "info").Run()
	if docker != nil && (runtime.GOOS != "linux" || os.Geteuid() != 0) {
		return 0, fmt.Errorf("the end-to-end tests need Docker, or root on Debian; docker info: %w", docker)
	}
	controlPlane, err := assets.Ensure(ctx, assets.Options{Log: os.Stderr, Kubernetes: assets.Newest}) // the version of the nodes
	if err := errors.Join(err, os.Setenv("KUBEBUILDER_ASSETS", controlPlane)); err != nil {
		return 0, err
	}
	if err := buildImages(ctx, dir.Path); err != nil {
		return 0, err
	}
	if docker == nil {
		return runOn(ctx, m, startKind, dir.Path)
	}
	if _, err := assets.EnsureNode(ctx, assets.Options{Log: os.Stderr}); err != nil {
		return 0, err
	}
	if out, err := exec.CommandContext(ctx, "../../../hack/containers.sh").CombinedOutput(); err != nil {
		return 0, fmt.Errorf("hack/containers.sh: %w: %s", err, out)
	}
	// The sandbox has no network, so download what make deploy needs first.
	if out, err := exec.CommandContext(ctx, "sh", "-ec", "cd "+root+"; make bin/hack-deploy; go list -deps . ./cmd/kubectl-distlock").CombinedOutput(); err != nil {
		return 0, fmt.Errorf("preparing make deploy: %w: %s", err, out)
	}
	return realnode.RunInSandbox(ctx, dir.Path)
}

// runOn runs the tests on a site. The directory has the images.
func runOn(ctx context.Context, m *testing.M, start func(context.Context, string) (site, error), dir string) (code int, err error) {
	if testSite, err = start(ctx, dir); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, testSite.Stop()) }()
	if err := install(ctx, dir); err != nil {
		return 0, err
	}
	if code = m.Run(); code != 0 {
		logs, _ := runAsAdmin(ctx, dir, "kubectl logs -n distlock-system -l app.kubernetes.io/component=controller-manager --prefix --tail=100")
		fmt.Fprintf(os.Stderr, "The managers' logs:\n%s", logs)
	}
	return code, nil
}
