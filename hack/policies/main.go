// Command policies rewrites the expressions in config/policy that are marked "# generated: NAME".
// CEL has no imports, so this is how policies share a definition with each other and with Go.
package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// canonical maps variables.typed, a list of {path, key, value}, to the same list with each value in
// its canonical form. An invalid value stays invalid, so that validation can report it.
//
//go:embed canonical.cel
var canonical string

// corrections lists the paths of the request annotations that an update changes in a Job that has never started. It is empty
// for the controller, and if the update removes the lock.
//
//go:embed corrections.cel
var corrections string

// interrupted is true for a write that reports the success of a pod that was being terminated.
//
//go:embed interrupted.cel
var interrupted string

// finished is true for a write that reports the success of every main container before the pod's termination began. A
// container with its own restartPolicy might run again.
//
//go:embed finished.cel
var finished string

// environment is the CEL list of a gated pod's environment variables. It is reversed, because each is prepended. The
// policy must define variables.lock.
//
//go:embed environment.cel
var environment string

// marked matches a generated expression: its first line, the name, and the indented body.
var marked = regexp.MustCompile(`(?m)^( {4}expression: > # generated: (\S+)\n)(?: {6}.*\n)*`)

// controller is the controller's username.
const controller = "system:serviceaccount:" + v1alpha1.ControllerNamespace + ":" + v1alpha1.ControllerServiceAccount

// controllerInExpression matches the controller's username within a longer expression, which is not marked.
var controllerInExpression = regexp.MustCompile(`system:serviceaccount:distlock-[\w-]+:[\w-]+`)

func main() {
	if err := cmp.Or(rewrite(), writeLateGate(), writeScopeComponent()); err != nil {
		fmt.Fprintln(os.Stderr, "policies:", err)
		os.Exit(1)
	}
}

func expressions() map[string]string {
	quote := func(text string) string { return "'" + text + "'" }
	known := "[" + quote(strings.Join(v1alpha1.RequestAnnotations, "', '")) + "]"
	corrected := strings.ReplaceAll(strings.TrimSpace(corrections), "KNOWN", known)
	return map[string]string{
		"corrections":              corrected,
		"new-cronjob-or-corrected": "oldObject == null || request.kind.kind == 'CronJob' || size(\n" + corrected + ") > 0",
		"gated":                    "[dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?" + quote(v1alpha1.GatedLabel) + "].hasValue())",
		"the-controller":           "request.userInfo.username == " + quote(controller),
		"not-the-controller":       "request.userInfo.username != " + quote(controller),
		"request-annotations":      known,
		"canonical":                strings.ReplaceAll(strings.TrimSpace(canonical), "DURATION", quote(grammar.DurationPattern)),
		"interrupted":              strings.TrimSpace(interrupted),
		"interrupted-or-finished":  strings.TrimSpace(interrupted) + "\n|| " + strings.TrimSpace(finished),
		"environment":              strings.TrimSpace(environment),
		"merged-request":           mergedRequest(),
		"booleans":                 "[" + quote(strings.Join(grammar.Booleans, "', '")) + "]",
		"duration-pattern":         quote(grammar.DurationPattern),
		"work-name-pattern":        quote(grammar.WorkNamePattern),
		"work-name-rule":           quote(grammar.WorkNameRule),
		"lookalike-pattern":        quote(grammar.LookalikePattern()),
	}
}

// mergedRequest returns a map of the request annotations in variables.own and variables.jobs. The
// former takes precedence. CEL can't build a map from a list of keys on Kubernetes 1.32.
func mergedRequest() string {
	var entries []string
	for _, key := range v1alpha1.RequestAnnotations {
		entries = append(entries, fmt.Sprintf("?'%[1]s': variables.own[?'%[1]s'].or(variables.jobs[?'%[1]s'])", key))
	}
	return "{" + strings.Join(entries, ",\n ") + "}"
}

func rewrite() error {
	files, err := filepath.Glob("config/policy/*.yaml")
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		next := marked.ReplaceAllStringFunc(controllerInExpression.ReplaceAllString(string(text), controller), func(block string) string {
			parts := marked.FindStringSubmatch(block)
			expression, known := expressions()[parts[2]]
			if !known {
				err = fmt.Errorf("%s: unknown generated expression %q", file, parts[2])
			}
			return parts[1] + "      " + strings.ReplaceAll(expression, "\n", "\n      ") + "\n"
		})
		if err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte(next), 0o644); err != nil {
			return err
		}
	}
	return nil
}
