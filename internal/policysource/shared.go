package policysource

import (
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// SharedWithGo returns the definitions whose source is Go code, as expressions by signature.
func SharedWithGo() map[string]string {
	var names, merged []string
	for _, key := range v1alpha1.RequestAnnotations {
		names = append(names, path.Base(key))
		merged = append(merged, fmt.Sprintf("?%[1]q: first[?%[1]q].or(second[?%[1]q])", key))
	}
	return map[string]string{
		"requestKeys":          listOf(v1alpha1.RequestAnnotations),
		"knownKeys":            listOf(KnownKeys()),
		"booleanWords":         listOf(grammar.Booleans),
		"controllerUser":       strconv.Quote(v1alpha1.ControllerUser),
		"controllerUserSuffix": strconv.Quote(":" + v1alpha1.ControllerServiceAccount),
		"heldBackPrefix":       strconv.Quote(v1alpha1.HeldBackPrefix),
		"heldBackByManifest":   strconv.Quote(v1alpha1.HeldBackByManifest),
		// The value of distlock.dev/rejected in a Job that is held back, or has been resumed since.
		"heldBackPattern":      strconv.Quote("^($|" + regexp.QuoteMeta(v1alpha1.HeldBackPrefix) + ")"),
		"durationPattern":      strconv.Quote(grammar.DurationPattern),
		"workNamePattern":      strconv.Quote(grammar.WorkNamePattern),
		"workNameRule":         strconv.Quote(grammar.WorkNameRule),
		"lookalikePattern":     strconv.Quote(grammar.LookalikePattern()),
		"requestEndingPattern": strconv.Quote("(?i)(locks|" + strings.Join(names, "|") + ")$"),
		// The request annotations of two maps, of which the first takes precedence. On Kubernetes 1.32, CEL cannot build a map in a loop.
		"mergeRequests(first, second)": "{" + strings.Join(merged, ", ") + "}",
	}
}

func listOf(texts []string) string {
	var quoted []string
	for _, text := range texts {
		quoted = append(quoted, strconv.Quote(text))
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
