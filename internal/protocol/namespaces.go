package protocol

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// SplitLock resolves a lock reference, made in the given namespace, to the lock's namespace and name.
func SplitLock(requested, from string) (namespace, name string) {
	if namespace, name, other := strings.Cut(requested, "/"); other {
		return namespace, name
	}
	return from, requested
}

// Allows reports whether a lock accepts any requests from a namespace.
func Allows(spec v1alpha1.DistLockSpec, lock, from string) bool {
	return AllowsMode(spec, lock, from, v1alpha1.Shared)
}

// AllowsMode reports whether a lock accepts requests with a mode from a namespace.
func AllowsMode(spec v1alpha1.DistLockSpec, lock, from string, mode v1alpha1.Mode) bool {
	if from == lock || slices.Contains(spec.AllowedNamespaces, from) {
		return true
	}
	return mode == v1alpha1.Shared && slices.Contains(spec.AllowedNamespaces, v1alpha1.AnyNamespace)
}

// LockKeys returns the locks in a comma-separated list that a request in the namespace from names. It ignores white
// space and empty names.
func LockKeys(locks, from string) (keys []types.NamespacedName) {
	for _, requested := range LockNames(locks) {
		namespace, name := SplitLock(strings.TrimSpace(requested), from)
		if name != "" {
			keys = append(keys, types.NamespacedName{Namespace: namespace, Name: name})
		}
	}
	return keys
}
