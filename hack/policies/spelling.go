package main

// A key that resembles a request annotation is rejected only if it ends like one, as distlock.io/lock does. Any other, such as
// dist-lock-ttl, can belong to another tool, and gets a warning.

import (
	"fmt"
	"path"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// annotatedParts are the paths of the parts of a Job or CronJob that have annotations.
var annotatedParts = []string{"metadata", "spec.template.metadata", "spec.jobTemplate.metadata", "spec.jobTemplate.spec.template.metadata"}

// isMisspelled returns an expression that is true if the key k is rejected as a misspelling. distlock-check-request rejects the unknown
// keys that have the correct prefix.
func isMisspelled() string {
	endings := []string{"locks"}
	for _, key := range v1alpha1.RequestAnnotations {
		endings = append(endings, path.Base(key))
	}
	return fmt.Sprintf("k.matches('%s')\n  && k.matches('(?i)(%s)$') && !k.startsWith('%s/')",
		grammar.LookalikePattern(), strings.Join(endings, "|"), v1alpha1.GroupVersion.Group)
}

// annotationsOf returns a list with the optional annotations of each of annotatedParts, in object or oldObject.
func annotationsOf(object string) string {
	var lookups []string
	for _, part := range annotatedParts {
		lookups = append(lookups, fmt.Sprintf("dyn(%s).?%s.?annotations", object, strings.ReplaceAll(part, ".", ".?")))
	}
	return "[" + strings.Join(lookups, ",\n ") + "]"
}

// hasMisspelling returns a match condition that is true if the object has a misspelled key.
func hasMisspelling() string {
	return fmt.Sprintf("%s\n.exists(m, m.hasValue() && m.value().size() <= 256 && m.value().exists(k,\n  %s))", annotationsOf("object"), isMisspelled())
}

// misspelledFields returns a list of the misspelled keys of object or oldObject, as in metadata.annotations[distlock.io/lock].
// A validating policy can't flatten a list on Kubernetes 1.32.
func misspelledFields(object string) string {
	var fields []string
	for i, part := range annotatedParts {
		fields = append(fields, fmt.Sprintf("keys[%d].map(k, '%s.annotations[' + k + ']')", i, part))
	}
	return fmt.Sprintf("[%s\n.map(m, !m.hasValue() || m.value().size() > 256 ? [] : m.value().filter(k,\n  %s))]\n.map(keys, %s)[0]",
		annotationsOf(object), isMisspelled(), strings.Join(fields, "\n  + "))
}

// misspellingMessage returns the rejection of the first field in variables.misspelled. The policy needs the variable known.
func misspellingMessage() string {
	return `string(variables.misspelled[0]) + ': is misspelled, so DistLock would ignore it; did you mean '
+ variables.known.filter(k, variables.misspelled[0].matches('(?i)' + k.split('/')[1] + 's?]$'))[?0].orValue('distlock.dev/lock') + '?'`
}
