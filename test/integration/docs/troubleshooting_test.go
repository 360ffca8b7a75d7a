package docs

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// scheduledRun returns the Job that the CronJob poll creates for a scheduled time.
func scheduledRun(cronJobUID string, at time.Time) string {
	return fmt.Sprintf(`
apiVersion: batch/v1
kind: Job
metadata:
  name: poll-%d
  annotations: {distlock.dev/lock: ledger, distlock.dev/if-held: Skip, batch.kubernetes.io/cronjob-scheduled-timestamp: %q}
  ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: poll, uid: %s, controller: true}]
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work, command: ["true"]}]}}}`,
		at.Unix()/60, at.Format(time.RFC3339), cronJobUID)
}

// timeOrPod matches a pod's name, and a scheduled time, which has a date if the test runs across midnight.
var timeOrPod = regexp.MustCompile(`(\d{4}-\d\d-\d\d )?\d\d:\d\d|backup-\w{5}|-{4,}`)

// The two questions at the top of the page are answered as the page shows.
func TestTroubleshooting_TwoQuestions(t *testing.T) {
	t.Parallel()
	awaitController(t)
	awaitOutput(t, "distlock-system", "kubectl get leases -o jsonpath='{.items[*].spec.holderIdentity}' | grep -c .", "1") // only a leader records
	ns := namespace(t, lock, strings.Replace(cronJob, "invoices", "poll", 1))
	uid, now := shell(t, ns, "kubectl get cronjob poll -o jsonpath='{.metadata.uid}'"), time.Now()
	apply(t, ns, scheduledRun(uid, now))
	shell(t, ns, "kubectl wait jobs --all --for=condition=Complete --timeout=2m")
	apply(t, ns, strings.Replace(job("backup"), "3600", "1", 1))
	awaitOutput(t, ns, holder, "backup")
	apply(t, ns, job("invoices"), scheduledRun(uid, now.Add(time.Minute)), scheduledRun(uid, now.Add(2*time.Minute)))

	words := func(output string) string { // a longer time can wrap a line earlier
		return normalizeOutput(strings.Join(strings.Fields(timeOrPod.ReplaceAllString(output, "*")), " "))
	}
	page := read(t, path(t, "docs/operations/troubleshooting.md"))
	for _, s := range samples(t, section(t, page, "Why is my Job suspended?")+section(t, page, "Why did it not run?")) {
		var got string
		err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
			got, _ = testEnv.TryShell(ctx, t, t.TempDir(), ns, withPlugin(t, s.command))
			return words(strings.ReplaceAll(got, ns, "default")) == words(s.output), nil
		})
		if err != nil {
			t.Errorf("%s prints\n%s\nbut the page shows\n%s", s.command, got, s.output)
		}
	}
}
