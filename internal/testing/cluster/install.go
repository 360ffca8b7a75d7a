package cluster

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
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
	if err := c.AwaitCRDs(ctx); err != nil {
		return fmt.Errorf("installing DistLock: %w", err)
	}
	return c.AwaitPolicies(ctx)
}

// AwaitCRDs waits until the installed CRDs of DistLock are served, and lists each kind once. The API server initializes
// a kind's storage on first use. If that use is the deletion of the CRD, the deletion can stall for five minutes.
func (c *Cluster) AwaitCRDs(ctx context.Context) error {
	out, err := c.Kubectl(ctx, "get", "crds", `--output=jsonpath={.items[?(@.spec.group=="distlock.dev")].spec.names.plural}`)
	if err != nil {
		return err
	}
	for resource := range strings.FieldsSeq(string(out)) {
		list := c.client.Discovery().RESTClient().Get().AbsPath("/apis/distlock.dev/v1alpha1", resource).Param("limit", "1")
		if err := fixture.Retry(ctx, func(ctx context.Context) error { return list.Do(ctx).Error() }); err != nil {
			return fmt.Errorf("listing %s: %w", resource, err)
		}
	}
	return nil
}
