package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Without a kubeconfig, no request is sent.
func TestKubeconfig_Missing(t *testing.T) {
	missing, empty := filepath.Join(t.TempDir(), "missing"), filepath.Join(t.TempDir(), "empty")
	fixture.Must(t, os.WriteFile(empty, nil, 0o600))
	for name, c := range map[string]struct {
		environment, flag string
		said              []string
	}{
		"KUBECONFIG":                      {missing, "", []string{"no kubeconfig found", missing, "KUBECONFIG", "--kubeconfig"}},
		"several in KUBECONFIG":           {missing + string(os.PathListSeparator) + missing + "2", "", []string{"no kubeconfig found", missing + ", " + missing + "2"}},
		"--kubeconfig":                    {empty, missing, []string{"no kubeconfig found", missing}},
		"there, and it names no cluster":  {empty, "", []string{empty, "--context"}},
		"given, and it names no cluster ": {missing, empty, []string{empty, "--context"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("KUBECONFIG", c.environment)
			streams, _, _, _ := genericiooptions.NewTestIOStreams()
			p := newPlugin(streams)
			*p.KubectlFlags.KubeConfig = c.flag
			_, err := p.Connect()
			if err == nil {
				t.Fatal("found a cluster")
			}
			for _, want := range c.said {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("does not contain %q: %v", want, err)
				}
			}
		})
	}
}
