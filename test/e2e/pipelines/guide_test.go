package pipelines

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

const guidePage = "docs/scripts/environments.md"

// exportClaim names the holder's claim. It stands in for the confirmation of a person, because the tests have no terminal.
const exportClaim = `export DISTLOCK_CLAIM="$(kubectl get distlock staging -o jsonpath='{.metadata.namespace}/{.status.holders[0].ref.name}/{.status.holders[0].ref.uid}')"` + "\n"

// A person, a pipeline and a run of the CronJob hold the lock one after the other.
func TestGuide_SharedEnvironment(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	if out := r.admin(t, env.Commands(t, guidePage, "reserve")); !strings.Contains(out, `reason "load test"`) {
		t.Errorf("the list shows no reason:\n%s", out)
	}
	pipeline := r.gitlabJob(t, "distlock-acquire", "")
	r.untilWaiting(t, 1)
	r.admin(t, "kubectl create job reset-now --from=cronjob/reset")
	r.untilWaiting(t, 2)
	r.admin(t, exportClaim+env.Commands(t, guidePage, "finish"))
	expectExit(t, pipeline, 0)
	if suspended := r.admin(t, "kubectl get job reset-now -o jsonpath={.spec.suspend}"); suspended != "true" {
		t.Errorf("the Job has spec.suspend %s while the pipeline holds the lock", suspended)
	}
	expectExit(t, r.gitlabJob(t, "distlock-release", ""), 0)
	r.admin(t, "kubectl wait --for=condition=Complete job/reset-now --timeout=2m")
}

// A killed waiter leaves the queue, while a live one stays in it beyond the same timeout.
func TestGuide_KilledWaiter(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.admin(t, env.Commands(t, guidePage, "reserve"))
	alive := r.start(t, nil, env.BuildPlugin(t), "acquire", "staging", "--claim", "alive")
	r.untilWaiting(t, 1)
	killed := r.start(t, nil, env.BuildPlugin(t), "acquire", "staging", "--claim", "killed")
	first := r.untilLock(t, "with two waiting", func(s v1alpha1.DistLockStatus) bool { return len(s.Queue) == 2 }).Queue[0]
	r.admin(t, `kubectl wait lockclaim/killed --timeout=1m --for=jsonpath='{.metadata.annotations.distlock\.dev/unconfirmed}'=true`)
	killed.Kill()
	r.untilLock(t, "with the first alone", func(s v1alpha1.DistLockStatus) bool { return len(s.Queue) == 1 && s.Queue[0].Owner == first.Owner })
	r.admin(t, exportClaim+"kubectl distlock release staging")
	expectExit(t, alive, 0)
}
