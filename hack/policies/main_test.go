package main

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/distlock-dev/distlock/internal/policysource"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The file of a policy that no longer has a source is removed. A handwritten file stays.
func TestWritePolicies_ObsoleteFile(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"kustomization.yaml": "resources: []\n",
		"gate-jobs.yaml":     policysource.HeaderPrefix + "outdated\n",
		"gate-gone.yaml":     policysource.HeaderPrefix + "obsolete\n",
	} {
		fixture.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}

	fixture.Must(t, writePolicies(dir, []*policysource.Policy{{Name: "gate-jobs", Manifest: []byte("current\n")}}))

	entries, err := os.ReadDir(dir)
	fixture.Must(t, err)
	got := map[string]string{}
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		fixture.Must(t, err)
		got[entry.Name()] = string(text)
	}
	want := map[string]string{"kustomization.yaml": "resources: []\n", "gate-jobs.yaml": "current\n"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
