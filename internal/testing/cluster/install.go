package cluster

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
)

// inClusterKinds matches the kinds in config/default that run the controller in the cluster. They are skipped, because the
// caller runs it as a process.
var inClusterKinds = regexp.MustCompile(`(?m)^kind: (Deployment|Service)$`)

// Install applies config/default from the source tree, or config/older if Kubernetes needs
// that, but not the controller's Deployment and Services. It returns when the CRDs are
// served and the policies are in effect. It may be called again.
//
// With config/older, no Job with a lock can be created while no controller serves the gate.
func (c *Cluster) Install(ctx context.Context, tree string) error {
	dir := "default"
	older, err := c.NeedsWebhook()
	if err != nil {
		return fmt.Errorf("installing DistLock: %w", err)
	}
	if older {
		dir = "older"
	}
	return c.InstallFrom(ctx, filepath.Join(tree, "config", dir))
}

// InstallFrom is like Install for another directory.
func (c *Cluster) InstallFrom(ctx context.Context, dir string) error {
	manifests, err := c.Kubectl(ctx, "kustomize", dir)
	if err != nil {
		return fmt.Errorf("installing DistLock: %w", err)
	}
	separator := []byte("\n---\n")
	var kept [][]byte
	for document := range bytes.SplitSeq(manifests, separator) {
		if inClusterKinds.Match(document) {
			continue
		}
		if document, err = c.localizeWebhook(document); err != nil {
			return fmt.Errorf("installing DistLock: %w", err)
		}
		kept = append(kept, document)
	}
	if _, err := c.kubectl(ctx, bytes.Join(kept, separator), "apply", "--server-side", "--force-conflicts", "-f", "-"); err != nil {
		return fmt.Errorf("installing DistLock: %w", err)
	}
	if _, err := c.Kubectl(ctx, "wait", "--for=condition=Established", "--timeout=60s",
		"crd/distlocks.distlock.dev", "crd/lockclaims.distlock.dev"); err != nil {
		return fmt.Errorf("installing DistLock: %w", err)
	}
	return c.AwaitPolicies(ctx)
}
