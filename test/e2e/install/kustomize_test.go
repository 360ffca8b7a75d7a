package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Kustomizations that patch or delete the flow control objects of 0.7.0 still build. They emit those objects only if
// they also list config/priority-level.
func TestKustomize_FlowControlPatches(t *testing.T) {
	tree := t.TempDir()
	fixture.Must(t, os.CopyFS(filepath.Join(tree, "config"), os.DirFS(filepath.Join(env.Root(t), "config"))))
	const (
		api    = "apiVersion: flowcontrol.apiserver.k8s.io/v1"
		schema = api + ", kind: FlowSchema, metadata: {name: distlock}"
		level  = api + ", kind: PriorityLevelConfiguration, metadata: {name: distlock}"
		change = `patch: "{` + schema + `, spec: {matchingPrecedence: 7000}}"`
	)
	for _, c := range []struct {
		name, kustomization, want string
		objects                   int
	}{
		{name: "documented deletion", kustomization: `{resources: [config/default], patches: [{patch: "{$patch: delete, ` + schema + `}"}, {patch: "{$patch: delete, ` + level + `}"}]}`},
		{name: "deletion of the third", kustomization: `{resources: [config/older], patches: [{patch: "{$patch: delete, ` + api + `, kind: FlowSchema, metadata: {name: distlock-leader-election}}"}]}`},
		{name: "change", kustomization: `{resources: [config/manager], patches: [{` + change + `}]}`},
		{name: "replacement", kustomization: `{resources: [config/default], namespace: locks, replacements: [{source: {kind: ServiceAccount, fieldPath: metadata.namespace},
  targets: [{select: {kind: FlowSchema}, fieldPaths: [spec.rules.0.subjects.0.serviceAccount.namespace]}]}]}`},
		{
			name: "change with the level", objects: 3, want: "matchingPrecedence: 7000",
			kustomization: `{resources: [config/default, config/priority-level], patches: [{target: {kind: FlowSchema, name: distlock}, ` + change + `}]}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			fixture.Must(t, os.WriteFile(filepath.Join(tree, "kustomization.yaml"), []byte(c.kustomization), 0o600))
			out, err := testEnv.Kubectl(t.Context(), "kustomize", tree)
			fixture.Must(t, err)
			if got := strings.Count(string(out), api); got != c.objects || !strings.Contains(string(out), c.want) {
				t.Errorf("got %d flow control objects, want %d with %q", got, c.objects, c.want)
			}
		})
	}
}
