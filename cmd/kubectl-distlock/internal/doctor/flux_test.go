package doctor

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Only an object that waits for the Job gets advice. Package ecosystem/gitops checks the advice with the real controllers.
func TestFlux_Remedy(t *testing.T) {
	const (
		expressions = "healthCheckExprs: [{kind: Job}]"
		legacy      = "waitStrategy: {name: legacy}"
		noWait      = "install: {disableWait: true}, upgrade: {disableWaitForJobs: true}"
	)
	plain := &metav1.ObjectMeta{Name: "migrate"}
	hook := &metav1.ObjectMeta{Name: "migrate", Annotations: map[string]string{"helm.sh/hook": "pre-upgrade"}}
	deleteHook := &metav1.ObjectMeta{Name: "backup", Annotations: map[string]string{"helm.sh/hook": "pre-rollback,pre-delete"}}
	for _, c := range []struct {
		remedyFor func(fluxSpec, metav1.Object) remedy.Remedy
		spec      string
		job       metav1.Object
		want      remedy.Remedy
	}{
		{kustomizationRemedy, "", plain, ""},
		{kustomizationRemedy, "healthChecks: [{kind: Job, name: other}]", plain, ""},
		{kustomizationRemedy, "healthChecks: [{kind: Job, name: migrate}]", plain, remedy.AddFluxHealthCheck},
		{kustomizationRemedy, "wait: true, healthCheckExprs: [{kind: Certificate}]", plain, remedy.AddFluxHealthCheck},
		{kustomizationRemedy, "wait: true, " + expressions, plain, remedy.SetFluxAccount},
		{kustomizationRemedy, "wait: true, serviceAccountName: flux, " + expressions, plain, ""},
		{kustomizationRemedy, "wait: true, kubeConfig: {secretRef: {name: a}}, " + expressions, plain, ""},
		{helmReleaseRemedy, "", plain, remedy.AddFluxHealthCheck},
		{helmReleaseRemedy, noWait, plain, ""},
		{helmReleaseRemedy, noWait, hook, remedy.AddFluxHealthCheck},
		{helmReleaseRemedy, legacy, hook, ""},
		{helmReleaseRemedy, expressions, hook, ""},
		{helmReleaseRemedy, legacy + ", upgrade: {disableWait: true}", hook, remedy.AddFluxHealthCheck},
		{helmReleaseRemedy, legacy + ", upgrade: {disableWait: true}, " + expressions, hook, ""},
		{helmReleaseRemedy, legacy + ", upgrade: {disableWait: true}", plain, ""},
		{helmReleaseRemedy, legacy + ", " + noWait, hook, ""},
		{helmReleaseRemedy, expressions, deleteHook, remedy.SetFluxLegacyWait},
		{helmReleaseRemedy, legacy, deleteHook, ""},
		{helmReleaseRemedy, legacy + ", uninstall: {disableWait: true}", deleteHook, remedy.SetFluxLegacyWait},
		{helmReleaseRemedy, legacy + ", rollback: {disableWait: true}", deleteHook, remedy.AddFluxHealthCheck},
	} {
		var spec fluxSpec
		fixture.Must(t, yaml.Unmarshal([]byte("{"+c.spec+"}"), &spec))
		if got := c.remedyFor(spec, c.job); got != c.want {
			t.Errorf("{%s} with %v: got %q, want %q", c.spec, c.job.GetAnnotations(), got, c.want)
		}
	}
}
