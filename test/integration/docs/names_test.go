package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// With the documented nameReference, an overlay renames a lock in every place where it can be requested. A lock that the
// overlay does not have keeps its name.
func TestKustomize_NamePrefixRenamesRequests(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "jobs", "integrations.md"))
	fixture.Must(t, err)
	names := regexp.MustCompile("(?s)<!-- names: .*?```yaml\n(.*?)```").FindSubmatch(page)[1]
	dir := t.TempDir()
	for file, content := range map[string]string{
		"names.yaml":         string(names),
		"kustomization.yaml": "{resources: [all.yaml], namePrefix: staging-, configurations: [names.yaml]}",
		"all.yaml": strings.ReplaceAll(`{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: db}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: a, REQUEST}, spec: {jobTemplate: {metadata: {REQUEST}, spec: {template: {metadata: {REQUEST}}}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: b, REQUEST}, spec: {template: {metadata: {REQUEST}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: c, annotations: {distlock.dev/lock: shared}}}
`, "REQUEST", "annotations: {distlock.dev/lock: db}"),
	} {
		fixture.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600))
	}
	out := testEnv.Shell(t, dir, "default", "kubectl kustomize")
	if strings.Count(out, "distlock.dev/lock: staging-db\n") != 5 || !strings.Contains(out, "distlock.dev/lock: shared\n") {
		t.Errorf("the overlay renders:\n%s", out)
	}
}
