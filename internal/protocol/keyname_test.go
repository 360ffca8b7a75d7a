package protocol_test

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/validation"
	"pgregory.net/rapid"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// The mapping from keys to lock names does not change.
func TestPerKey_StableMapping(t *testing.T) {
	for key, want := range map[string]string{
		"4711":                   "4711",
		strings.Repeat("a", 246): strings.Repeat("a", 246),
		strings.Repeat("a", 247): "sha256--d1c97f05a04d45d67be0d82b39f93d8e06e52db3aeb4752067c9b5e61583b641",
		strings.Repeat("A", 100): "b32--" + strings.Repeat("ifaucqkb", 20),
		strings.Repeat("A", 101): "sha256--aac76dab773c00c8ad4bb128147945c70798eae5a2511fef01e853c6e3051ab9",
		"user:42":                "b32--ovzwk4r2gqza",
		"":                       "sha256--e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
	} {
		if got := protocol.KeyName("orders", key); got != "orders."+want {
			t.Errorf("key %q: got %s, want orders.%s", key, got, want)
		}
	}
}

// Every key maps to a valid, distinct name.
func TestPerKey_ValidUniqueNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		parent := strings.Repeat("p", rapid.IntRange(1, 180).Draw(t, "parent"))
		key := strings.Repeat(rapid.String().Draw(t, "key"), rapid.IntRange(1, 30).Draw(t, "repeat"))
		name := protocol.KeyName(parent, key)
		if len(validation.IsDNS1123Subdomain(name)) > 0 || protocol.ParentOf(name) != parent {
			t.Fatalf("%q is not a key of the parent", name)
		}
		for _, other := range []string{key + " ", strings.ToUpper(key)} {
			if other != key && protocol.KeyName(parent, other) == name {
				t.Fatalf("%q collides", other)
			}
		}
		if got, known := protocol.OriginalKey(name); known != strings.Contains(name, ".b32--") || known && got != key {
			t.Fatalf("OriginalKey(%q) = %q, %v", name, got, known)
		}
	})
}
