package policysource

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// In a large map, the policies would neither guard nor restore a key that the list lacks.
func TestKnownKeys_HasEveryKeyThatDistLockWrites(t *testing.T) {
	names, err := os.ReadFile("../../api/v1alpha1/names.go")
	fixture.Must(t, err)
	constants := regexp.MustCompile(`(?s)only the controller and the gate write\.\nconst \(.*?\n\)`).Find(names)
	written := regexp.MustCompile(`[a-z.]*distlock\.dev/[a-z-]+`).FindAllString(string(constants), -1)
	if len(written) == 0 {
		t.Fatal("names.go has no block of the keys that only the controller and the gate write")
	}
	files, err := fs.Glob(policy.Manifests, "*.yaml")
	fixture.Must(t, err)
	for _, file := range files {
		text, err := policy.Manifests.ReadFile(file)
		fixture.Must(t, err)
		for _, path := range regexp.MustCompile(`gate\.distlock\.dev(/|~1)[a-z-]+`).FindAllString(string(text), -1) {
			written = append(written, strings.Replace(path, "~1", "/", 1))
		}
	}
	for _, key := range written {
		if !slices.Contains(KnownKeys(), key) {
			t.Errorf("add %s to stateKeys", key)
		}
	}
}
