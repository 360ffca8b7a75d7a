// Package remedytest finds remedies in what the product prints.
package remedytest

import (
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/internal/remedy"
)

var verbs = strings.NewReplacer("%s", `(.*?[^\s.])`, "%d", `(\d+)`)

// Find reports whether a text gives a remedy, and returns its arguments.
func Find(r remedy.Remedy, text string) (args []string, found bool) {
	pattern := verbs.Replace(regexp.QuoteMeta(string(r))) + `\.?(?:\s|$)`
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		return nil, false
	}
	return match[1:], true
}
