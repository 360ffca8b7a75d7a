// Package upgrade installs this version over the first release. The controller and clients
// of that release go on for a while.
package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// firstRelease is the commit with which all later versions must work together.
const firstRelease = "258756c"

// errNoHistory means that this clone doesn't contain the first release.
var errNoHistory = errors.New("commit " + firstRelease + " is not in this clone: `git fetch --unshallow` gets it")

// release is the source tree of the first release, and the programs that were built from
// it.
type release struct {
	tree, manager, plugin string
}

// checkOut copies the first release into a folder, and builds it.
func checkOut(ctx context.Context, folder string) (*release, error) {
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	r := &release{tree: filepath.Join(folder, "tree"), manager: filepath.Join(folder, "manager"), plugin: filepath.Join(folder, "kubectl-distlock")}
	if err := run(ctx, root, "git", "cat-file", "-e", firstRelease+"^{commit}"); err != nil {
		return nil, errNoHistory
	}
	archive := filepath.Join(folder, "tree.tar")
	return r, errors.Join(
		run(ctx, root, "git", "archive", "--prefix=tree/", "--output="+archive, firstRelease),
		run(ctx, folder, "tar", "-xf", archive),
		run(ctx, r.tree, "go", "build", "-ldflags=-s -w", "-o", r.manager, "."),
		run(ctx, r.tree, "go", "build", "-ldflags=-s -w", "-o", r.plugin, "./cmd/kubectl-distlock"),
	)
}

func run(ctx context.Context, dir, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, args[0], err, bytes.TrimSpace(out))
	}
	return nil
}
