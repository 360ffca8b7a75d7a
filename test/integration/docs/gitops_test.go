package docs

import (
	"strings"
	"testing"
)

// Without a controller all Jobs wait.

// Reapplying the manifests changes nothing.
func TestGitOps_ReapplyChangesNothing(t *testing.T) {
	for how, flags := range map[string]string{"client-side": "", "server-side": " --server-side"} {
		t.Run(how, func(t *testing.T) {
			ns := namespace(t, lock)
			files := "cat >objects.yaml <<'EOF'\n" + cronJob + "\n---" + job("waiter") + "\nEOF\n"
			out := shell(t, ns, files+"kubectl apply -f objects.yaml"+flags+"\nkubectl apply -f objects.yaml"+flags+
				"\nkubectl wait --for=condition=Suspended --timeout=1m job/waiter >/dev/null"+ // else the Job controller may write while the two are compared
				"\nkubectl diff -f objects.yaml"+flags+"\necho same")
			if !strings.HasSuffix(out, "same\n") {
				t.Errorf("prints %q", out)
			}
			awaitOutput(t, ns, `kubectl get job waiter -o jsonpath='{.spec.suspend}'; kubectl get cronjob invoices -o jsonpath=' {.spec.jobTemplate.spec.template.metadata.annotations.cronjob\.distlock\.dev/lock}'`, "true ledger")
		})
	}
}

// Reapplying a lock does not affect its holds.
func TestGitOps_ReapplyKeepsHolds(t *testing.T) {
	ns := namespace(t, lock)
	manifest := "cat >lock.yaml <<'EOF'\n" + lock + "\nEOF\n"
	shell(t, ns, manifest+`kubectl apply -f lock.yaml
kubectl patch distlock ledger --subresource=status --type=merge -p '{"status": {"fencingToken": 10000000, "holders": [
  {"owner": "me", "mode": "Exclusive", "permits": 1, "fencingToken": 10000000, "acquireTime": "2026-01-01T00:00:00.000000Z", "renewTime": "2026-01-01T00:00:00.000000Z"}]}}'`)
	status := `kubectl get distlock ledger -o jsonpath='{.status}'`
	before := shell(t, ns, status)
	with := "printf 'status: {holders: [], fencingToken: 1}\\n' | cat lock.yaml - | "
	for _, command := range []string{
		"kubectl apply -f lock.yaml", "kubectl apply --server-side -f lock.yaml", "kubectl replace -f lock.yaml",
		with + "kubectl apply --server-side --force-conflicts -f -", with + "kubectl replace -f -",
	} {
		shell(t, ns, manifest+command)
		if after := shell(t, ns, status); after != before {
			t.Errorf("%s: status %s, before %s", command, after, before)
		}
	}
	if out := runFailingScript(t, ns, manifest+"kubectl replace --force -f lock.yaml"); !strings.Contains(out, "status.holders: held by me") {
		t.Errorf("got %q", out)
	}
}

// A waiting Job cannot be resumed manually.
func TestGitOps_WaitingJobCannotBeResumed(t *testing.T) {
	ns := namespace(t, lock)
	shell(t, ns, "cat >job.yaml <<'EOF'\n"+job("waiter")+"\nEOF\nkubectl apply -f job.yaml")
	const says = "spec.suspend: is managed by DistLock in a Job with distlock.dev/lock"
	for _, command := range []string{
		`kubectl patch job waiter --type=merge -p '{"spec": {"suspend": false}}'`,
		`KUBE_EDITOR='sed -i "s/suspend: true/suspend: false/"' kubectl edit job waiter`,
	} {
		if out := runFailingScript(t, ns, command); !strings.Contains(out, says) {
			t.Errorf("%s: printed %q", command, out)
		}
	}
}
