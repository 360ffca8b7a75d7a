package docs

import "testing"

// A rollback keeps the leader's label in the Service's selector, until the documented command has cleared it.
func TestLeaderTraffic_Rollback(t *testing.T) {
	t.Parallel()
	const applyOld = "kubectl create service clusterip worker --tcp=80:8080 --dry-run=client -o yaml | kubectl apply -f - -o jsonpath='{.spec.selector}'"
	page := read(t, path(t, "docs/services/leader-traffic.md"))
	ns := namespace(t)
	original := shell(t, ns, applyOld)
	shell(t, ns, "kubectl apply -f - <<'EOF'\n"+firstManifest(t, page)+"\nEOF")
	shell(t, ns, "kubectl set selector service worker leader.example.com/worker=643")
	if shell(t, ns, applyOld) == original {
		t.Error("a rollback alone restores the selector, so the page's warning is outdated")
	}

	for _, command := range matches(page, "`(kubectl patch service [^`]+)`", "$1") {
		shell(t, ns, command)
	}
	if got := shell(t, ns, applyOld); got != original {
		t.Errorf("the selector is %s, want %s", got, original)
	}
}
