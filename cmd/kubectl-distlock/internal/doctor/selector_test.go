package doctor

import (
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A selector is reported by what it admits. The additions of a platform only exclude namespaces.
func TestWebhookSelectors_Widened(t *testing.T) {
	const (
		late     = "gate-late-jobs.distlock.dev"
		jobs     = "gate-jobs.distlock.dev"
		pods     = "gate-pods.distlock.dev"
		injected = "distlock.dev/injected-locks"
		aks      = "control-plane notin (true),kubernetes.azure.com/managedby notin (aks)"
	)
	for name, c := range map[string]struct {
		webhook, scope, selector string
		widened                  bool
	}{
		"as shipped":                    {webhook: late, selector: injected + "=true"},
		"the same as an expression":     {webhook: late, selector: injected + " in (true)"},
		"shipped, on AKS":               {webhook: late, selector: injected + "=true," + aks},
		"shipped, despite a scope":      {webhook: late, scope: "locks=on", selector: injected + "=true"},
		"removed":                       {webhook: late, widened: true},
		"removed, on AKS":               {webhook: late, selector: aks, widened: true},
		"another value too":             {webhook: late, selector: injected + " in (true,false)", widened: true},
		"any value":                     {webhook: late, selector: injected, widened: true},
		"inverted":                      {webhook: late, selector: "!" + injected, widened: true},
		"another namespace":             {webhook: late, selector: "kubernetes.io/metadata.name=kube-system", widened: true},
		"no scope":                      {webhook: jobs},
		"no scope, on AKS":              {webhook: jobs, selector: aks},
		"the scope, on AKS":             {webhook: jobs, scope: "locks=on", selector: "locks=on," + aks},
		"the scope is removed":          {webhook: jobs, scope: "locks=on", widened: true},
		"half of the scope":             {webhook: jobs, scope: "locks=on,team", selector: "locks=on", widened: true},
		"more excluded namespaces":      {webhook: jobs, scope: "name notin (a)", selector: "name notin (a,b)"},
		"fewer excluded namespaces":     {webhook: jobs, scope: "name notin (a,b)", selector: "name notin (a)", widened: true},
		"exclusions in two expressions": {webhook: jobs, scope: "name notin (a,b)", selector: "name notin (a),name notin (b)"},
		"an excluded label with values": {webhook: jobs, scope: "!system", selector: "system notin (true)", widened: true},
		"a webhook that has no scope":   {webhook: pods, scope: "locks=on"},
	} {
		scope, err := metav1.ParseToLabelSelector(c.scope)
		fixture.Must(t, err)
		selector, err := metav1.ParseToLabelSelector(c.selector)
		fixture.Must(t, err)
		got, err := widenedWebhooks([]admissionregistrationv1.MutatingWebhook{{Name: c.webhook, NamespaceSelector: selector}}, scope)
		fixture.Must(t, err)
		if widened := len(got) > 0; widened != c.widened {
			t.Errorf("%s: got %q, want a warning: %t", name, got, c.widened)
		}
	}
}

// widenWebhook edits a webhook's selector as AKS does, and then removes the shipped part. It needs the webhook gate.
func (p brokenCluster) widenWebhook() {
	webhook, err := cluster.NeedsWebhook()
	fixture.Must(p, err)
	if !webhook {
		return
	}
	configuration := &admissionregistrationv1.MutatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: policy.WebhookName}}
	setSelector := func(selector string) {
		body := `{"webhooks": [{"name": "gate-late-jobs.distlock.dev", "namespaceSelector": ` + selector + `}]}`
		fixture.Must(p, p.Patch(p.Context(), configuration, client.RawPatch(types.StrategicMergePatchType, []byte(body))))
	}
	const aks = `"matchExpressions": [{"key": "kubernetes.azure.com/managedby", "operator": "NotIn", "values": ["aks"]}]`
	setSelector(`{"matchLabels": {"distlock.dev/injected-locks": "true"}, ` + aks + `}`)
	if report := p.report(p.Context()); strings.Contains(report, "WebhookWidened") {
		p.Errorf("the additions of AKS are reported:\n%s", report)
	}
	setSelector(`{"matchLabels": null, ` + aks + `}`)
	p.shows("WebhookWidened (warning)", `gate-late-jobs.distlock.dev ("kubernetes.azure.com/managedby notin (aks)" instead of "distlock.dev/injected-locks=true")`)
	p.follow(remedy.RecreateWebhook, func() error {
		fixture.Must(p, p.Delete(p.Context(), configuration))
		return p.reinstall()
	})
}
