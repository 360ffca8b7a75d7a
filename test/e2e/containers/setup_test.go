package containers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// install loads the images in a directory onto the nodes, and installs DistLock as the README describes.
func install(ctx context.Context, dir string) error {
	archives, err := filepath.Glob(filepath.Join(dir, "*.tar"))
	if err != nil {
		return err
	}
	for _, archive := range archives {
		if err := testSite.Load(ctx, archive); err != nil {
			return err
		}
	}
	config, err := clientcmd.BuildConfigFromFlags("", testSite.Kubeconfig())
	if err != nil {
		return err
	}
	config.QPS = -1
	if c, err = client.NewWithWatch(config, client.Options{Scheme: env.Scheme()}); err != nil {
		return err
	}
	return followREADME(ctx)
}

// readmeCommands returns the README's three commands: the installation, the example, and the one that watches its lock.
func readmeCommands() ([]string, error) {
	block, err := env.FindCommands(filepath.Join(root, "README.md"), "install")
	commands := strings.Split(strings.TrimSpace(block), "\n")
	if err == nil && len(commands) != 3 {
		err = fmt.Errorf("the README installs with %d commands, want 3", len(commands))
	}
	return commands, err
}

// followREADME runs the README's installation command, and answers its prompt.
func followREADME(ctx context.Context) error {
	commands, err := readmeCommands()
	if err != nil {
		return err
	}
	out, err := runAsAdmin(ctx, root, "echo y | "+testSite.DeployVariables()+" "+commands[0])
	fmt.Print(out)
	if err != nil {
		pods, _ := runAsAdmin(ctx, root, "kubectl describe pods -A")
		return fmt.Errorf("installing DistLock: %w\n%s", err, pods)
	}
	return nil
}

// adminShell returns a shell that runs commands as the cluster's administrator.
func adminShell(ctx context.Context, dir, commands string) (*exec.Cmd, error) {
	programs, err := assets.Find(ctx)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "sh", "-euc", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"), "KUBECONFIG="+testSite.Kubeconfig())
	return cmd, nil
}

// runAsAdmin runs an adminShell, and returns its output.
func runAsAdmin(ctx context.Context, dir, commands string) (string, error) {
	cmd, err := adminShell(ctx, dir, commands)
	if err != nil {
		return "", err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s\n%w\n%s", commands, err, out)
	}
	return string(out), nil
}

// namespace creates a namespace for a test. It is deleted after the test, with everything
// in it.
func namespace(t *testing.T) string {
	t.Helper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	fixture.Must(t, c.Create(t.Context(), ns))
	t.Cleanup(func() {
		if err := c.Delete(context.WithoutCancel(t.Context()), ns); client.IgnoreNotFound(err) != nil {
			t.Error(err)
		}
	})
	return ns.Name
}
