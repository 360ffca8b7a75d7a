package identity

import "testing"

// A token that names no pod does not move the client's locks out of the namespace that POD_NAMESPACE selects.
func TestIdentity_UnboundTokenKeepsNamespace(t *testing.T) {
	variables := map[string]string{envNamespace: "reports"}
	got := detect(inDir(t, `{"kubernetes.io":{"namespace":"other"}}`), func(name string) string { return variables[name] })
	if got.Namespace != "reports" {
		t.Errorf("got the namespace %q, want reports", got.Namespace)
	}
}
