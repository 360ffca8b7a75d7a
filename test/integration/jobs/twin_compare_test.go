package jobs

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// inertAnnotation stands in for the lock annotation in the twin without a lock.
const inertAnnotation = "distant.example/lock"

// allowlist has patterns of the fields that may differ, for each kind of object.
type allowlist map[string][]*regexp.Regexp

// documentedDifferences reads the table in docs/reference/jobs.md.
func documentedDifferences(t *testing.T) allowlist {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "reference", "jobs.md"))
	fixture.Must(t, err)
	allowed := allowlist{}
	for _, row := range regexp.MustCompile(`(?m)^\| (Job|Run|CronJob|Pod) \| ([^|]+) \|`).FindAllStringSubmatch(string(page), -1) {
		for _, field := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[2], -1) {
			pattern := strings.ReplaceAll(regexp.QuoteMeta(field[1]), `\*`, `[^\]]*`)
			allowed[row[1]] = append(allowed[row[1]], regexp.MustCompile("^"+pattern+`($|[.\[])`))
		}
	}
	// A pod has the differences of its template, and a CronJob's run those of any Job.
	for _, field := range allowed["Job"] {
		if rest, ok := strings.CutPrefix(field.String(), `^spec\.template\.`); ok {
			allowed["Pod"] = append(allowed["Pod"], regexp.MustCompile("^"+rest))
		}
	}
	allowed["Run"] = append(allowed["Run"], allowed["Job"]...)
	return allowed
}

// incidental matches the fields that differ between any two objects.
var incidental = regexp.MustCompile(`^metadata\.(uid|resourceVersion|generation|managedFields|generateName)|Time(stamp)?$|^status\.active\[|^spec\.nodeName$`)

// generated matches UIDs, and the random part of a pod's name or token volume.
var generated = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|kube-api-access-\w{5}|\bwork(-\d)?-[b-z2-9]{5}\b`)

// fieldsOf returns the lines "path=value" of an object, without the differences that are allowed.
func (a allowlist) fieldsOf(t *testing.T, kind, namespace string, object any) []string {
	t.Helper()
	raw, err := json.Marshal(object)
	fixture.Must(t, err)
	text := strings.NewReplacer(namespace, "NAMESPACE", inertAnnotation, v1alpha1.LockAnnotation).Replace(generated.ReplaceAllString(string(raw), "GENERATED"))
	var tree any
	fixture.Must(t, json.Unmarshal([]byte(text), &tree))
	var lines []string
	flatten("", tree, func(path string, value any) {
		if !incidental.MatchString(path) && !slices.ContainsFunc(a[kind], func(r *regexp.Regexp) bool { return r.MatchString(path) }) {
			lines = append(lines, fmt.Sprintf("%s %s=%v", kind, path, value))
		}
	})
	return lines
}

// flatten visits each leaf. List items are identified by their name or type if they have one.
func flatten(path string, node any, visit func(string, any)) {
	switch node := node.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(node)) {
			if strings.HasSuffix(path, "abels") || strings.HasSuffix(path, "annotations") {
				visit(path+"["+key+"]", node[key])
			} else {
				flatten(strings.TrimPrefix(path+"."+key, "."), node[key], visit)
			}
		}
	case []any:
		for i, item := range node {
			key := any(i)
			if fields, ok := item.(map[string]any); ok && fields["name"] != nil {
				key = fields["name"]
			} else if ok && fields["type"] != nil {
				key = fields["type"]
			}
			flatten(fmt.Sprintf("%s[%v]", path, key), item, visit)
		}
	default:
		visit(path, node)
	}
}

// difference lists the lines that don't occur equally often on both sides.
func difference(locked, plain []string) (lines []string) {
	count := map[string]int{}
	for _, line := range locked {
		count[line]++
	}
	for _, line := range plain {
		count[line]--
	}
	for _, line := range slices.Sorted(maps.Keys(count)) {
		if count[line] > 0 {
			lines = append(lines, "only with the lock: "+line)
		} else if count[line] < 0 {
			lines = append(lines, "only without it: "+line)
		}
	}
	return lines
}
