package docs

import (
	"fmt"
	"regexp"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The command in the rejection of spec.suspend stops a running Job. That in the next rejection starts it again.
func TestSuspend_AdviceKeepsJobStopped(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock)
	in := fixture.In(t, testEnv.Client(), ns)
	in.CreateJob(fixture.Job(ns, "backfill", "ledger", "sleep", "3600"))
	first := fixture.Token(in.AwaitJob("backfill", "running", fixture.Running))

	followRejection := func(suspend bool) {
		rejection := runFailingScript(t, ns, fmt.Sprintf(`kubectl patch job backfill -p '{"spec": {"suspend": %t}}'`, suspend))
		shell(t, ns, withPlugin(t, regexp.MustCompile(`kubectl distlock [^,\n]+`).FindString(rejection)))
	}
	followRejection(true)
	in.AwaitLock("ledger", "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 && l.Status.Waiting == 0 })
	followRejection(false)
	in.AwaitJob("backfill", "running again", func(job *batchv1.Job) bool { return fixture.Running(job) && fixture.Token(job) > first })
}
