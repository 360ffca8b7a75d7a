package ecosystem

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// newTerraform initializes testdata/main.tf in dir, and returns a function that runs Terraform there.
func newTerraform(t *testing.T, dir, namespace string) func(args ...string) string {
	t.Helper()
	prefix := filepath.Join(env.Root(t), "bin", "terraform")
	program, initialize := filepath.Join(prefix, "bin", "terraform"), []string{"init", "-plugin-dir=" + filepath.Join(prefix, "plugins")}
	if _, err := os.Stat(program); err != nil { // Terraform downloads the provider
		if program, err = exec.LookPath("terraform"); err != nil {
			suite.MissingTool(t, "terraform", "install it, or install micromamba and run `make test-ecosystem`")
		}
		initialize = initialize[:1]
	}
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, slices.Insert(args, 1, "-no-color")...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1", "TF_VAR_namespace="+namespace, "TF_VAR_dir="+dir, "TF_VAR_kubeconfig="+testEnv.Kubeconfig())
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("terraform %s: %v\n%s", args[0], err, out)
		}
		return string(out)
	}
	configure(t, dir, nil)
	run(initialize...)
	return run
}

// configure writes the configuration, with each marker comment replaced by its setting.
func configure(t *testing.T, dir string, settings map[string]string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "main.tf"))
	fixture.Must(t, err)
	text = regexp.MustCompile(`# kubernetes_\w+`).ReplaceAllFunc(text, func(marker []byte) []byte { return []byte(settings[string(marker[2:])]) })
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "main.tf"), text, 0o600))
}

// documentedSettings returns the settings for each resource type in the integrations page.
func documentedSettings(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "jobs", "integrations.md"))
	fixture.Must(t, err)
	settings := map[string]string{}
	for _, block := range regexp.MustCompile(`(?s)\nresource "(\w+)" "\w+" \{\n {2}# \.{3}\n(.*?\n)\}`).FindAllStringSubmatch(string(page), -1) {
		settings[block[1]] = block[2]
	}
	return settings
}

func TestTerraform_ReplacesNothingAndConverges(t *testing.T) {
	startController(t)
	ns, dir := testEnv.Namespace(t), t.TempDir()
	for _, name := range []string{"finished", "running", "raw"} {
		createLock(t, ns, name)
	}
	terraform, documented, runs := newTerraform(t, dir, ns), documentedSettings(t), filepath.Join(dir, "runs")
	configure(t, dir, map[string]string{"kubernetes_manifest": documented["kubernetes_manifest"]})
	terraform("apply", "-auto-approve")
	fixture.Until(t, "each Job has run", func() bool { return len(wordsIn(runs)) >= 4 })
	if out := terraform("apply", "-auto-approve"); !regexp.MustCompile(`0 added, \d changed, 0 destroyed`).MatchString(out) {
		t.Errorf("without lifecycle blocks, the second apply replaced something:\n%s", out)
	}
	configure(t, dir, documented)
	if out := terraform("plan"); !strings.Contains(out, "No changes.") {
		t.Errorf("with the documented settings, the plan is not empty:\n%s", out)
	}
	if got := slices.Sorted(slices.Values(wordsIn(runs))); !slices.Equal(got, []string{"bare", "finished", "labeled", "running"}) {
		t.Errorf("got the runs %v, want each Job once and with a token", got)
	}
}

// lockConfiguration manages the lock ledger, with a higher remember than the imported one has.
const lockConfiguration = `variable "namespace" {}
variable "kubeconfig" {}

provider "kubernetes" { config_path = var.kubeconfig }

resource "kubernetes_manifest" "ledger" {
  manifest = {
    apiVersion = "distlock.dev/v1alpha1"
    kind       = "DistLock"
    metadata   = { name = "ledger", namespace = var.namespace }
    spec       = { remember = 20 }
  }
}
`

// With the move page's command, Terraform adopts an imported lock. The lock keeps its token and its records.
func TestTerraform_AdoptsImportedLock(t *testing.T) {
	const exported = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLock", "metadata": {"name": "ledger"},
	  "spec": {"remember": 10}, "status": {"fencingToken": 7000, "done": ["schema-42"]}}`
	const state = "kubectl get distlock ledger -o jsonpath='{.metadata.uid} {.status.fencingToken} {.status.done}'"
	startController(t)
	ns, dir := testEnv.Namespace(t), t.TempDir()
	terraform := newTerraform(t, dir, ns)
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "main.tf"), []byte(lockConfiguration), 0o600))
	testEnv.Shell(t, dir, ns, fmt.Sprintf("echo '%s' | '%s' import - -n %s", exported, env.BuildPlugin(t), ns))
	imported := testEnv.Shell(t, dir, ns, state)
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "operations", "move.md"))
	fixture.Must(t, err)
	command := regexp.MustCompile("terraform import [^`]+").Find(page)

	terraform(strings.Fields(strings.Replace(string(command), "payments", ns, 1))[1:]...)
	terraform("apply", "-auto-approve")

	if got := testEnv.Shell(t, dir, ns, state); got != imported {
		t.Errorf("the lock has %s, want %s", got, imported)
	}
	if got := testEnv.Shell(t, dir, ns, "kubectl get distlock ledger -o jsonpath={.spec.remember}"); got != "20" {
		t.Errorf("spec.remember is %s, want Terraform's 20", got)
	}
}
