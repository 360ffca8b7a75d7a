package main

// The mark of a held-back Job is English text, which several policies compare.

import (
	"fmt"
	"regexp"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// heldBack returns a map of the mark's prefix, its value for a suspended manifest, and a pattern for a held-back or resumed Job.
func heldBack() string {
	pattern := "^($|" + regexp.QuoteMeta(v1alpha1.HeldBackPrefix) + ")"
	return fmt.Sprintf("{'prefix': %s, 'byManifest': %s, 'pattern': %s}", quote(v1alpha1.HeldBackPrefix), quote(v1alpha1.HeldBackByManifest), quote(pattern))
}

// appliedOrResumed returns a match condition of keep-jobs, which can't use the variable heldBack. It is false for a
// deliberate change, unless that resumes a Job that its manifest has held back.
func appliedOrResumed() string {
	return `!(request.options.?fieldManager.orValue('') in ['kubectl-patch', 'kubectl-edit', 'kubectl-label', 'kubectl-annotate', 'kubectl-distlock'])
|| oldObject != null && !object.spec.?suspend.orValue(false)
  && oldObject.metadata.?annotations[?'distlock.dev/rejected'].orValue('') == ` + quote(v1alpha1.HeldBackByManifest)
}
