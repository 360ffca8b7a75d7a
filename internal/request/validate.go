package request

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// ValidateLock returns an error unless the lock annotation of a Job consists of valid names.
func ValidateLock(job metav1.Object) error {
	a := annotations(job.GetAnnotations())
	if slices.ContainsFunc(grammar.SplitList(a[v1alpha1.LockAnnotation]), func(name string) bool { return !isLockName(name) }) {
		return a.invalid(v1alpha1.LockAnnotation,
			"must be the name of a DistLock (lowercase letters, digits, - and dots), a comma-separated list of names, or NAMESPACE/NAME")
	}
	return nil
}

func isLockName(name string) bool {
	if namespace, local, qualified := strings.Cut(name, "/"); qualified {
		return len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(local)) == 0
	}
	return len(validation.IsDNS1123Subdomain(name)) == 0
}

// IsLockSet reports whether one request can name all these locks: each once, and at most MaxLocks.
func IsLockSet(names []string) bool {
	return len(names) <= MaxLocks && len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names)
}
