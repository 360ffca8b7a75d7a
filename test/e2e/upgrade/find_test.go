package upgrade

import (
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

const affectedObjects = `
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata: {name: limited}
spec: {maxHoldSeconds: 600}
---
apiVersion: distlock.dev/v1alpha1
kind: LockClaim
metadata: {name: boolean}
spec: {lockName: other, once: "true"}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
  annotations: {distlock.dev/lock: other, distlock.dev/supersede: reports}
spec:
  schedule: "0 0 1 1 *"
  jobTemplate:
    spec:
      suspend: true
      backoffLimit: 0
      template: {spec: {restartPolicy: Never, containers: [{name: main, image: work}]}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: queued
  annotations: {distlock.dev/lock: other}
  labels: {kueue.x-k8s.io/queue-name: batch, kueue.x-k8s.io/max-exec-time-seconds: "60"}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: work}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: shop}
spec:
  schedulingGates: [{name: example.com/never}]
  initContainers: [{name: lock, image: distlock, command: [kubectl-distlock, acquire, starts, --until-ready]}]
  containers: [{name: main, image: work}]
`

// The upgrade page's commands show each kind of affected object, as the previous release has stored it.
func TestBeforeUpgrade_FindsAffectedObjects(t *testing.T) {
	s := newReleasedCluster(t)
	shell := s.documentedShell(t)
	defer s.startController(t, "released", s.manager)()
	runScript(t, shell, "kubectl create -n "+s.namespace+" -f - <<'END'"+affectedObjects+"END")

	out, err := shell(env.Commands(t, "docs/operations/upgrade.md", "find"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, row := range []string{`nightly +other +reports +true +0`, `queued +0 +60`, `limited +600`, `boolean +true`, `shop .*--until-ready`} {
		if !regexp.MustCompile(`(?m)^work +` + row).MatchString(out) {
			t.Errorf("no row matches %q:\n%s", row, out)
		}
	}
}
