package docs

import (
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// kyvernoPolicy returns the manual's MutatingPolicy after some replacements. It uses only the fields that Kyverno shares with
// a MutatingAdmissionPolicy.
func kyvernoPolicy(t *testing.T, oldAndNew ...string) *admissionregistrationv1.MutatingAdmissionPolicy {
	t.Helper()
	manifest := markedYAML(t, "docs/jobs/integrations.md", "kyverno")
	manifest = strings.NewReplacer(oldAndNew...).Replace(manifest)
	policy := &admissionregistrationv1.MutatingAdmissionPolicy{}
	fixture.Must(t, yaml.UnmarshalStrict([]byte(manifest), policy))
	return policy
}

// The policy has the setting for which Kyverno gives it a webhook of its own. The shared webhook of Kyverno 1.17 and 1.18 has the
// selectors of only one of its policies; see buildWebhookRules in Kyverno's pkg/controllers/webhook.
func TestKyverno_PolicyHasOwnWebhook(t *testing.T) {
	got := ptr.Deref(kyvernoPolicy(t).Spec.MatchConstraints.MatchPolicy, admissionregistrationv1.Equivalent)
	if got != admissionregistrationv1.Exact {
		t.Errorf("matchPolicy is %s, want Exact", got)
	}
}

// The policy locks a backup, and no other Job. The API server evaluates it in place of Kyverno.
func TestKyverno_PolicyLocksOnlyBackups(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	const label = "example.com/kyverno-backup" // another test's policy matches the page's label
	team := namespace(t)
	shell(t, team, "kubectl label namespace "+team+" distlock.dev/injected-locks=true")
	policy := kyvernoPolicy(t, "team-a", team, "example.com/backup", label)
	policy.Name = team
	policy.APIVersion = admissionregistrationv1.SchemeGroupVersion.String()
	policy.Kind = "MutatingAdmissionPolicy"
	policy.Spec.ReinvocationPolicy = admissionregistrationv1.NeverReinvocationPolicy
	manifest, err := yaml.Marshal(policy)
	fixture.Must(t, err)
	binding := "{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, " +
		"metadata: {name: " + team + "}, spec: {policyName: " + team + "}}"
	apply(t, team, string(manifest), binding)

	lockOfJob := func(labelValue string) string {
		return "kubectl create job backup --image=example.com/backup --dry-run=client -o yaml | " +
			"kubectl label --local -f - -o yaml " + label + "=" + labelValue + " | " +
			`kubectl create -f - --dry-run=server -o jsonpath='{.spec.suspend} {.metadata.annotations.distlock\.dev/lock}'`
	}
	awaitOutput(t, team, lockOfJob("true"), "true locks/backups")
	awaitOutput(t, team, lockOfJob("false"), "false")
}
