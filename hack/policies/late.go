package main

import (
	"errors"
	"os"
	"regexp"
	"strings"
)

const lateHeader = `# Generated from gate-jobs.yaml by make manifests.
#
# Gates a Job that another policy or webhook annotates. Only a policy that has matched is reinvoked, so this one matches every
# Job, but only in the namespaces that ask for it. A failure is ignored, so that it never affects other Jobs;
# distlock-check-request then rejects an annotated one.
`

const lateSelector = `    namespaceSelector:
      matchLabels: {distlock.dev/injected-locks: "true"}
`

// writeLateGate derives gate-late-jobs.yaml from gate-jobs.yaml. The match condition becomes a variable.
func writeLateGate() error {
	source, err := os.ReadFile("config/policy/gate-jobs.yaml")
	if err != nil {
		return err
	}
	text := regexp.MustCompile(`(?m)^ *#.*\n| # .*`).ReplaceAllString(string(source), "")
	for _, edit := range [][2]string{
		{"distlock-gate-jobs", "distlock-gate-late-jobs"},
		{"failurePolicy: Fail", "failurePolicy: Ignore"},
		{"    namespaceSelector: {}\n", lateSelector},
		{"  variables:\n", ""},
		{"  matchConditions:\n", "  variables:\n"},
		{"    jsonPatch:\n      expression: >\n", "    jsonPatch:\n      expression: >\n        !variables.annotated ? [] :\n"},
	} {
		if !strings.Contains(text, edit[0]) {
			return errors.New("config/policy/gate-jobs.yaml lacks " + strings.TrimSpace(edit[0]))
		}
		text = strings.ReplaceAll(text, edit[0], edit[1])
	}
	return os.WriteFile("config/policy/gate-late-jobs.yaml", []byte(lateHeader+text), 0o644)
}
