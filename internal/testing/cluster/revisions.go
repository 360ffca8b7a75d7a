package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// InitEtcdAboveRevision creates etcd's data directory, if it is missing, with revisions above the given one.
func InitEtcdAboveRevision(ctx context.Context, data string, revision int64) error {
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		return err
	}
	tree, err := assets.Root()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "run", ".", data, strconv.FormatInt(revision, 10)) // a module of its own
	cmd.Dir = filepath.Join(tree, "hack", "controlplane", "revisions")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-mod=readonly -buildvcs=false "+assets.GoFlags, "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("making etcd's data begin above revision %d: %w: %s", revision, err, out)
	}
	return nil
}
