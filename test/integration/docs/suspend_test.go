package docs

import (
	"regexp"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The commands in the rejection of spec.suspend stop a running Job, and keep it stopped until the lock is resumed.
func TestSuspend_AdviceKeepsJobStopped(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock)
	in := fixture.In(t, testEnv.Client(), ns)
	in.CreateJob(fixture.Job(ns, "backfill", "ledger", "sleep", "3600"))
	first := fixture.Token(in.AwaitJob("backfill", "running", fixture.Running))

	rejection := runFailingScript(t, ns, `kubectl patch job backfill -p '{"spec": {"suspend": true}}'`)
	placeholders := strings.NewReplacer("LOCK", "ledger", "NAME", "backfill")
	for _, command := range regexp.MustCompile(`kubectl distlock [^,\n]+`).FindAllString(rejection, -1) {
		shell(t, ns, withPlugin(t, placeholders.Replace(command)))
	}
	next := in.AwaitLock("ledger", "granted again", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].FencingToken > first
	})
	if next.Status.Holders[0].Ref.Name == "backfill" {
		t.Fatalf("the Job starts again after the commands in: %s", rejection)
	}

	shell(t, ns, withPlugin(t, "kubectl distlock resume ledger"))
	in.AwaitJob("backfill", "running again", func(job *batchv1.Job) bool { return fixture.Running(job) && fixture.Token(job) > first })
}
