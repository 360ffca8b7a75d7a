package monitoring

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// rulesFile has the parts of config/prometheus/rules.yaml that the tests read.
type rulesFile struct {
	Spec struct {
		Groups []struct {
			Rules []struct {
				Alert       string            `json:"alert"`
				Expr        string            `json:"expr"`
				Labels      map[string]string `json:"labels"`
				Annotations map[string]string `json:"annotations"`
			} `json:"rules"`
		} `json:"groups"`
	} `json:"spec"`
}

func rules(t *testing.T) rulesFile {
	t.Helper()
	var r rulesFile
	fixture.Must(t, yaml.Unmarshal(read(t, "config", "prometheus", "rules.yaml"), &r))
	if len(r.Spec.Groups) == 0 || len(r.Spec.Groups[0].Rules) == 0 {
		t.Fatal("no alerts in config/prometheus/rules.yaml")
	}
	return r
}

// labelLayout is how a Prometheus stores the label namespace of a lock's series.
type labelLayout struct {
	// overridden means that honorLabels is ignored: namespace is the controller's, and exported_namespace the lock's.
	overridden bool
	// enforced means that the Prometheus operator also sets the namespace of every alert to that of the rules.
	enforced bool
}

// rules returns config/prometheus/rules.yaml as a rules file.
func (l labelLayout) rules(t *testing.T) []byte {
	t.Helper()
	var whole struct {
		Spec struct {
			Groups []map[string]any `json:"groups"`
		} `json:"spec"`
	}
	fixture.Must(t, yaml.Unmarshal(read(t, "config", "prometheus", "rules.yaml"), &whole))
	if l.enforced {
		for _, group := range whole.Spec.Groups {
			for _, rule := range group["rules"].([]any) {
				labels := rule.(map[string]any)["labels"].(map[string]any)
				labels["namespace"] = "distlock-system"
			}
		}
	}
	plain, err := yaml.Marshal(whole.Spec)
	fixture.Must(t, err)
	return plain
}

// cases returns testdata/alerts.yaml with the layout's series and alert labels. The expected annotations never change.
func (l labelLayout) cases(t *testing.T) []byte {
	t.Helper()
	text := read(t, "test", "integration", "monitoring", "testdata", "alerts.yaml")
	replace := func(pattern, with string) { text = regexp.MustCompile(pattern).ReplaceAll(text, []byte(with)) }
	if l.overridden {
		replace(`(distlock_\w+)\{namespace=`, `$1{namespace="distlock-system", exported_namespace=`)
		replace(`, namespace: (\w+)`, `, namespace: $1, exported_namespace: $1`)
	}
	if l.enforced {
		replace(`, namespace: \w+`, "")
		replace(`exp_labels: \{`, "exp_labels: {namespace: distlock-system, ")
	}
	return text
}

// The alerts fire when they should, and only then.
func TestAlerts_FireOnlyWhenExpected_Slow(t *testing.T) {
	checkAlerts(t, labelLayout{})
}

// The alerts also name the lock's namespace if Prometheus changes the labels.
func TestAlerts_OtherLabelLayouts_Weekly(t *testing.T) {
	for name, layout := range map[string]labelLayout{
		"overrideHonorLabels": {overridden: true},
		"OpenShift":           {overridden: true, enforced: true},
	} {
		t.Run(name, func(t *testing.T) { checkAlerts(t, layout) })
	}
}

// checkAlerts lints the rules, and runs their cases with promtool.
func checkAlerts(t *testing.T, layout labelLayout) {
	t.Helper()
	promtool := suite.Promtool(t)
	dir := t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), layout.rules(t), 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), layout.cases(t), 0o600))
	for _, args := range [][]string{{"check", "rules", "--lint=all", "--lint-fatal", "rules.yaml"}, {"test", "rules", "alerts.yaml"}} {
		cmd := exec.Command(promtool, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

// Each alert has a test and a documented remedy.
func TestAlerts_TestedAndDocumented(t *testing.T) {
	var tests struct {
		Tests []struct {
			Cases []struct {
				Alert string `json:"alertname"`
				Want  []any  `json:"exp_alerts"`
			} `json:"alert_rule_test"`
		} `json:"tests"`
	}
	fixture.Must(t, yaml.Unmarshal(read(t, "test", "integration", "monitoring", "testdata", "alerts.yaml"), &tests))
	fires, silent := map[string]bool{}, map[string]bool{}
	for _, test := range tests.Tests {
		for _, c := range test.Cases {
			fires[c.Alert] = fires[c.Alert] || len(c.Want) > 0
			silent[c.Alert] = silent[c.Alert] || len(c.Want) == 0
		}
	}
	operations := string(read(t, "docs", "operations.md"))
	for _, group := range rules(t).Spec.Groups {
		for _, r := range group.Rules {
			if !strings.Contains(operations, "\n### "+r.Alert+"\n") {
				t.Errorf("docs/operations.md does not say what to do about %s", r.Alert)
			}
			if !fires[r.Alert] || !silent[r.Alert] {
				t.Errorf("%s: tested to fire: %v, not to fire: %v", r.Alert, fires[r.Alert], silent[r.Alert])
			}
			if !slices.Contains([]string{"critical", "warning"}, r.Labels["severity"]) {
				t.Errorf("%s: severity %q", r.Alert, r.Labels["severity"])
			}
			if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
				t.Errorf("%s has no summary or no description", r.Alert)
			}
			const page = "https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#"
			if got := r.Annotations["runbook_url"]; got != page+strings.ToLower(r.Alert) {
				t.Errorf("%s: runbook_url %q", r.Alert, got)
			}
		}
	}
}
