package policydiff

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"
)

const examplesDir = "../../internal/gate/testdata"

// scenario describes a family of requests. Each is a typical request in which the parts of one theme are edited at random. A
// theme has only a few parts, so that the values which a rule combines often meet.
type scenario struct {
	Name string `json:"name"`
	// Weight is the scenario's share of the generated requests.
	Weight int `json:"weight"`

	// The typical requests have three sources. Examples names directories in internal/gate/testdata. Updates names a
	// scenario whose admitted objects become the old object.
	Requests []request `json:"requests"`
	Examples []string  `json:"examples"`
	Updates  string    `json:"updates"`

	// Themes are lists of parts, in the syntax of parsePart.
	Themes [][]string `json:"themes"`
}

// vocabulary has the values that an edit can write, by the key or path of the part. The first value is the most frequent one.
type vocabulary map[string][]any

// readScenarios reads testdata/scenarios, and adds the examples to their requests.
func readScenarios() ([]scenario, error) {
	files, err := filepath.Glob("testdata/scenarios/*.yaml")
	if err != nil {
		return nil, err
	}
	var all []scenario
	for _, file := range files {
		var content struct {
			Scenarios []scenario `json:"scenarios"`
		}
		if err := readYAML(file, &content); err != nil {
			return nil, err
		}
		all = append(all, content.Scenarios...)
	}
	for i, s := range all {
		for _, dir := range s.Examples {
			examples, err := readExamples(dir)
			if err != nil {
				return nil, err
			}
			all[i].Requests = append(all[i].Requests, examples...)
		}
	}
	return all, nil
}

func readExamples(dir string) ([]request, error) {
	entries, err := os.ReadDir(filepath.Join(examplesDir, dir))
	if err != nil {
		return nil, err
	}
	var requests []request
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(examplesDir, dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		input, _, _ := strings.Cut(string(text), "----\n")
		var example struct {
			request
			UserInfo struct {
				Username string `json:"username"`
			} `json:"userInfo"`
			Options metav1.UpdateOptions `json:"options"`
		}
		if err := decodeYAML([]byte(input), &example); err != nil {
			return nil, fmt.Errorf("%s: %w", entry.Name(), err)
		}
		example.User = example.UserInfo.Username
		example.FieldManager = example.Options.FieldManager
		if strings.HasSuffix(dir, "-status") {
			example.SubResource = "status"
		}
		requests = append(requests, example.request)
	}
	return requests, nil
}

func readYAML(file string, into any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := decodeYAML(text, into); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// decodeYAML keeps integers as int64, as the API server does.
func decodeYAML(text []byte, into any) error {
	converted, err := yaml.YAMLToJSON(text)
	if err != nil {
		return err
	}
	return json.Unmarshal(converted, into)
}

// completed returns a copy of a request whose objects are complete.
func (r request) completed() request {
	r = r.deepCopy()
	complete(r.Object)
	completeStored(r.OldObject)
	return r
}

// complete adds the fields that a typical object omits, but that every real one has.
func complete(o object) {
	if o == nil {
		return
	}
	setDefault(o, "batch/v1", "apiVersion")
	setDefault(o, "report", "metadata", "name")
	setDefault(o, "2026-04-01T00:00:00Z", "metadata", "creationTimestamp")
	if o["kind"] == "CronJob" {
		setDefault(o, "0 3 * * *", "spec", "schedule")
	}
	if pod, hasPod := levelsOf(o)["pod"]; hasPod {
		setDefault(o, []any{object{"name": "main"}}, append(pod, "spec", "containers")...)
	}
}

// completeStored is complete for an old object, which has passed through the API server's types.
func completeStored(o object) {
	if o == nil {
		return
	}
	complete(o)
	setDefault(o, "100", "metadata", "resourceVersion")
	if pod, hasPod := levelsOf(o)["pod"]; hasPod {
		setDefault(o, object{}, append(pod, "metadata")...)
		setDefault(o, object{}, "status")
	}
}

func setDefault(o object, value any, path ...string) {
	if _, found, _ := unstructured.NestedFieldNoCopy(o, path...); !found {
		set(o, path, value)
	}
}
