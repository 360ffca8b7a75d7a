// Package grammar defines the spellings that annotations, LockClaims, the CLI and the agent accept.
//
// A Job stores its request as it was written, so its readers parse every spelling. The CLI, the agent and the gate convert
// the values of a LockClaim to the canonical form, which is all that its schema accepts.
package grammar

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// WorkNamePattern matches the name of run-once work. It excludes @, which marks CronJob ticks.
	WorkNamePattern = `^[A-Za-z0-9]([-A-Za-z0-9._+]{0,98}[A-Za-z0-9])?$`
	// WorkNameRule describes WorkNamePattern in error messages.
	WorkNameRule = "must be 1 to 100 letters, digits, -, _, + and dots, and begin and end with a letter or digit"

	// DurationPattern matches the empty string and the durations allowed in annotations. These are
	// the inputs of ParseDuration that have their units in order and cannot overflow.
	DurationPattern = `^(` + dayCount + `d)?([0-9]{1,5}` + fraction + `h)?([0-9]{1,6}` + fraction + `m)?([0-9]{1,9}` + fraction + `s)?([0-9]{1,9}ms)?$`

	dayCount = `[0-9]{1,3}` + fraction
	fraction = `(?:[.][0-9]{1,3})?`
)

var (
	workName = regexp.MustCompile(WorkNamePattern)
	withDays = regexp.MustCompile(`^(` + dayCount + `)d([0-9].*)?$`) //nolint:gocritic // dayCount is also a CEL string, which would need escapes
)

// Booleans are the words that suggest a switch where a name is expected.
var Booleans = []string{"true", "false", "yes", "no", "on", "off"}

// NotBooleanRule explains in error messages why the name of new run-once work must not be one of the Booleans.
const NotBooleanRule = "is not a switch; name the work, such as schema-42"

// IsBoolean reports whether name is one of the Booleans, in any case.
func IsBoolean(name string) bool { return slices.Contains(Booleans, strings.ToLower(name)) }

// IsWorkName reports whether name is valid for run-once work.
func IsWorkName(name string) bool { return workName.MatchString(name) }

// SplitList returns the items of a comma-separated list without surrounding white space.
func SplitList(list string) []string {
	items := strings.Split(list, ",")
	for i, item := range items {
		items[i] = strings.TrimSpace(item)
	}
	return items
}

// CanonicalList removes the white space around the items of a comma-separated list.
func CanonicalList(list string) string {
	if !strings.Contains(list, ",") { // the common case, which needs no allocation
		return strings.TrimSpace(list)
	}
	return strings.Join(SplitList(list), ",")
}

// ParseMode parses Exclusive or Shared, ignoring case and surrounding white space.
func ParseMode(text string) (v1alpha1.Mode, error) {
	for _, mode := range []v1alpha1.Mode{v1alpha1.Exclusive, v1alpha1.Shared} {
		if strings.EqualFold(strings.TrimSpace(text), string(mode)) {
			return mode, nil
		}
	}
	return "", fmt.Errorf("%.100q: must be Exclusive or Shared", text)
}

// ParseDuration extends time.ParseDuration with a leading count of fewer than 1000 days of 24 hours,
// as in 1d or 1d12h. It ignores surrounding white space.
func ParseDuration(text string) (time.Duration, error) {
	var days time.Duration
	rest := strings.TrimSpace(text)
	if parts := withDays.FindStringSubmatch(rest); parts != nil {
		asHours, _ := time.ParseDuration(parts[1] + "h") // the pattern admits only valid numbers
		days, rest = 24*asHours, "0s"+parts[2]
	}
	d, err := time.ParseDuration(rest)
	if err != nil || d > math.MaxInt64-days {
		return 0, fmt.Errorf("%.100q must be a duration, such as 90s, 1.5h or 1d", text)
	}
	return days + d, nil
}

// FormatDuration writes a duration as people type it: 3h instead of 3h0m0s.
func FormatDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// CanonicalAnnotation returns one spelling for all that an annotation of a Job accepts. Invalid
// values stay invalid. policies/library/values.yaml has the same function in CEL.
func CanonicalAnnotation(key, value string) string {
	trimmed := strings.TrimSpace(value)
	switch key {
	case v1alpha1.LockAnnotation:
		return CanonicalList(value)
	case v1alpha1.ModeAnnotation, v1alpha1.IfHeldAnnotation, v1alpha1.IfOutdatedAnnotation:
		for _, word := range []string{string(v1alpha1.Exclusive), string(v1alpha1.Shared), "Wait", v1alpha1.SkipIfHeld, "Run", v1alpha1.FailIfOutdated} {
			if strings.EqualFold(trimmed, word) {
				return word
			}
		}
	case v1alpha1.AheadAnnotation, v1alpha1.WaitTimeoutAnnotation:
		return withoutDays(trimmed)
	}
	return value
}

// withoutDays rewrites a duration for CEL, which has no unit for days.
func withoutDays(text string) string {
	d, err := ParseDuration(text)
	switch {
	case err != nil || !withDays.MatchString(text):
		return text
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%.0fs", d.Seconds())
}
