package env

import (
	"os"
	"path/filepath"
	"testing"
)

// suggestedKuberc has the defaults that the Kubernetes documentation suggests.
const suggestedKuberc = `apiVersion: kubectl.config.k8s.io/v1beta1
kind: Preference
defaults:
- command: apply
  options: [{name: server-side, default: "true"}]
- command: delete
  options: [{name: interactive, default: "true"}]
`

// SuggestedKuberc returns the assignment KUBERC=PATH for a file that makes kubectl apply server-side and kubectl delete
// interactive. Without an answer, kubectl then deletes nothing, and exits with code 0. Before version 1.34, it ignores the file.
func SuggestedKuberc(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kuberc")
	if err := os.WriteFile(path, []byte(suggestedKuberc), 0o600); err != nil {
		t.Fatal(err)
	}
	return "KUBERC=" + path
}
