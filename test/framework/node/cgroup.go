package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const cgroups = "/sys/fs/cgroup"

// hierarchies returns the roots of all cgroups. With cgroup v2 there is one, and with v1
// one for each controller.
func hierarchies() []string {
	if _, err := os.Stat(filepath.Join(cgroups, "cgroup.controllers")); err == nil {
		return []string{cgroups}
	}
	roots, _ := filepath.Glob(filepath.Join(cgroups, "*"))
	return roots
}

// createCgroup creates a cgroup, such as sandbox/node, for a kubelet to manage.
func createCgroup(name string) error {
	for _, root := range hierarchies() {
		dir := root
		for part := range strings.SplitSeq(name, "/") {
			delegate(dir)
			dir = filepath.Join(dir, part)
			if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("making a cgroup: %w", err)
			}
		}
		delegate(dir)
	}
	return nil
}

// delegate enables dir's controllers for its children, which cgroup v1 does implicitly.
func delegate(dir string) {
	controllers, _ := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	for controller := range strings.FieldsSeq(string(controllers)) {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+controller), 0) // the kubelet reports a missing controller
	}
}

// removeCgroup removes a cgroup, with those in it, when its processes have ended.
func removeCgroup(ctx context.Context, name string) error {
	return fixture.Retry(ctx, func(context.Context) error { return removeEmptyCgroup(name) })
}

func removeEmptyCgroup(name string) error {
	var errs []error
	for _, root := range hierarchies() {
		var dirs []string
		_ = filepath.WalkDir(filepath.Join(root, name), func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(dirs) {
			if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// removeAbandonedCgroups removes the cgroups of sandboxes whose directory no longer exists. Their names start with
// distlock-.
func removeAbandonedCgroups(ctx context.Context) {
	for _, root := range hierarchies() {
		found, _ := filepath.Glob(filepath.Join(root, "distlock-*"))
		for _, dir := range found {
			if _, err := os.Stat(filepath.Join(os.TempDir(), filepath.Base(dir))); errors.Is(err, fs.ErrNotExist) {
				_ = removeCgroup(ctx, filepath.Base(dir))
			}
		}
	}
}
