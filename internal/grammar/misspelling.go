package grammar

import (
	"path"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// LookalikePattern returns a regular expression for annotation keys that resemble a request
// annotation, including the correct keys. Its only capturing group is the part after the prefix.
func LookalikePattern() string {
	names := make([]string, len(v1alpha1.RequestAnnotations))
	for i, key := range v1alpha1.RequestAnnotations {
		names[i] = path.Base(key)
	}
	return `(?i)^d[ist]{2,4}[-_.]?l[ock]{2,4}s?(?:[-_.][a-z0-9]{2,3}){0,2}(?:[-_./](` + strings.Join(names, "|") + `)s?)?$`
}

var lookalike = regexp.MustCompile(LookalikePattern())

// MisspelledAnnotation reports whether key is a misspelling of a request annotation, such as
// distlock.io/lock, and returns the correct key. Admission applies the same rule: it
// rejects such a key in a Job or CronJob, or warns about it.
func MisspelledAnnotation(key string) (correct string, misspelled bool) {
	parts := lookalike.FindStringSubmatch(key)
	if parts == nil {
		return "", false
	}
	correct = v1alpha1.LockAnnotation
	if parts[1] != "" {
		correct = v1alpha1.GroupVersion.Group + "/" + strings.ToLower(parts[1])
	}
	if correct == key {
		return "", false
	}
	return correct, true
}
