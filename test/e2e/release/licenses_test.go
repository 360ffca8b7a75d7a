package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// Every module in a released program has a directory with its license, on each operating system.
func TestRelease_Licenses_Weekly(t *testing.T) {
	root, dir := env.Root(t), filepath.Join(t.TempDir(), "licenses")
	run(t, root, nil, "make bin/go-licenses; hack/licenses.sh "+dir)
	modules := run(t, root, nil, `modules() { go list -deps -f '{{with .Module}}{{.Path}}{{end}}' "$@"; }
		GOOS=linux modules . ./cmd/kubectl-distlock
		GOOS=darwin modules ./cmd/kubectl-distlock
		GOOS=windows modules ./cmd/kubectl-distlock`)
	for module := range strings.FieldsSeq("go " + modules) {
		if files, err := os.ReadDir(filepath.Join(dir, module)); len(files) == 0 {
			t.Errorf("%s has no license: %v", module, err)
		}
	}
	if text := read(t, dir, "k8s.io/client-go/LICENSE"); !strings.Contains(text, "Apache License") {
		t.Errorf("the license of client-go is:\n%s", text)
	}
}
