// Package docs checks that every event and alert is documented, that links resolve, and that documented commands work
// on a real control plane.
package docs

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

var testEnv *env.Env

func TestMain(m *testing.M) {
	suite.RunIfNoControlPlane(m)
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error { testEnv = e; return nil }, env.Pods))
}

// namespace creates a namespace with the objects that the documented examples refer to.
func namespace(t *testing.T, manifests ...string) string {
	t.Helper()
	ns := testEnv.Namespace(t)
	apply(t, ns, manifests...)
	return ns
}

func apply(t *testing.T, ns string, manifests ...string) {
	t.Helper()
	for _, m := range manifests {
		shell(t, ns, "kubectl create -f - <<'EOF'\n"+m+"\nEOF\n")
	}
}

func shell(t *testing.T, ns, script string) string {
	t.Helper()
	return testEnv.Shell(t, t.TempDir(), ns, script)
}

// runFailingScript runs a script that must fail, and returns what it prints.
func runFailingScript(t *testing.T, ns, script string) string {
	t.Helper()
	out, err := testEnv.TryShell(t.Context(), t, t.TempDir(), ns, script)
	if err == nil {
		t.Fatalf("went through: %s\n%s", script, out)
	}
	return out
}

// awaitOutput waits until a script prints the wanted text.
func awaitOutput(t *testing.T, ns, script, want string) {
	t.Helper()
	var got string
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		out, err := testEnv.TryShell(ctx, t, t.TempDir(), ns, script)
		got = strings.TrimSpace(out)
		return err == nil && got == want, nil
	})
	if err != nil {
		t.Fatalf("%s\nprints %q, and never %q", script, got, want)
	}
}

const (
	lock = `
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata: {name: ledger}`
	claim = `
apiVersion: distlock.dev/v1alpha1
kind: LockClaim
metadata: {name: migration}
spec: {lockName: ledger}`
	cronJob = `
apiVersion: batch/v1
kind: CronJob
metadata: {name: invoices, annotations: {distlock.dev/lock: ledger}}
spec:
  schedule: "0 3 1 1 *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work}]}}}}`
)

// job returns a Job that runs until its pods are ended. Their grace period is an hour.
func job(name string) string {
	return `
apiVersion: batch/v1
kind: Job
metadata: {name: ` + name + `, annotations: {distlock.dev/lock: ledger}}
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 3600
      containers: [{name: main, image: example.com/work, command: [sh, -c, "trap '' TERM; while :; do sleep 0.2; done"]}]`
}

// holder is a script that prints the name of the first holder.
const holder = `kubectl get distlock ledger -o jsonpath='{.status.holders[0].ref.name}'`
