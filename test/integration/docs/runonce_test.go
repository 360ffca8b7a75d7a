package docs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	runOncePage  = "docs/jobs/run-once.md"
	onceADayPage = "docs/jobs/once-a-day.md"
)

// Kubernetes schedules one time twice, and the work runs once. A manual run and a changed schedule repeat it.
func TestRunOnce_DocumentedCronJob(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	log := t.TempDir() + "/log"
	dailyAt := func(ago time.Duration) string { return time.Now().UTC().Add(-ago).Format("4 15 * * *") }
	text := section(t, read(t, path(t, runOncePage)), "Run a CronJob once per scheduled time")
	text = strings.NewReplacer("* * * * *", dailyAt(3*time.Hour), `[sleep, "1"]`, `[sh, -c, "printf x >>`+log+`"]`).Replace(text)
	create, record, _ := strings.Cut(text, "After about a minute")
	forgetLastRun := fmt.Sprintf(`kubectl patch cronjob invoices --subresource=status -p '{"status": {"lastScheduleTime": %q}}'`,
		time.Now().UTC().Add(-4*time.Hour).Format(time.RFC3339))
	ns := namespace(t)
	followPage(t, ns, create)
	shell(t, ns, forgetLastRun)
	followPage(t, ns, record)

	shell(t, ns, "kubectl wait jobs --all --for=condition=Complete --timeout=2m; kubectl delete jobs --all")
	awaitOutput(t, ns, "kubectl get cronjob invoices -o jsonpath={.status.active}", "")
	shell(t, ns, forgetLastRun)
	fixture.AwaitEvent(t, testEnv.Client(), ns, "", "records that invoices@")
	awaitOutput(t, ns, "kubectl get jobs -o name; cat "+log, "x")

	shell(t, ns, `kubectl patch cronjob invoices -p '{"spec": {"schedule": "`+dailyAt(2*time.Hour)+`"}}'`)
	shell(t, ns, "kubectl label cronjob invoices edited=true") // Kubernetes notices the missed time at the next change
	awaitOutput(t, ns, "cat "+log, "xx")
	shell(t, ns, "kubectl create job manual --from=cronjob/invoices")
	awaitOutput(t, ns, "cat "+log, "xxx")
}

// The cooldown after a failed run skips a manual run. The documented retry can be repeated, and leaves the lock free.
func TestRunOnce_DocumentedDailyLimit(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	manifest := firstManifest(t, section(t, read(t, path(t, onceADayPage)), "Run at most once a day"))
	failsOnce := `[sh, -c, "! mkdir ` + t.TempDir() + `/ran"]`
	ns := namespace(t, strings.NewReplacer(nightly, yearly, `[sleep, "1"]`, failsOnce).Replace(manifest))
	in := fixture.In(t, testEnv.Client(), ns)
	shell(t, ns, "kubectl create job first --from=cronjob/digest")
	in.AwaitLock("digest", "in cooldown", func(l *v1alpha1.DistLock) bool { return l.Status.ClosedSeconds > 0 })
	shell(t, ns, "kubectl create job second --from=cronjob/digest")
	awaitOutput(t, ns, "kubectl get job second -o jsonpath='{.status.conditions[-1].reason}'", v1alpha1.ReasonLockHeld)

	retry := withPlugin(t, strings.Replace(env.Commands(t, onceADayPage, "retry"), "1h", "2m", 1))
	shell(t, ns, retry)
	shell(t, ns, retry)
	awaitOutput(t, ns, "kubectl get distlock digest -o jsonpath='{.status.holders}{.status.closedSeconds}'", "")
}

func TestRunOnce_DocumentedJobs(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	_, text, _ := strings.Cut(read(t, path(t, runOncePage)), "## Run a Job once")
	followPage(t, namespace(t), text)
}

// The documented command runs again after a failure and on the next day, but not after that day's success.
func TestRunOnce_UntilOneSuccessADay(t *testing.T) {
	t.Parallel()
	manifest := firstManifest(t, section(t, env.ExpandedPage(t, onceADayPage), "Run until one success a day"))
	ns := namespace(t, strings.Replace(manifest, "0 3-23 * * *", "0"+yearly, 1))
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), ns, "report")
	fixture.Must(t, err)
	shell(t, ns, "kubectl --kubeconfig="+kubeconfig+" config set-context --current --namespace="+ns)
	command := shell(t, ns, "kubectl get cronjob report -o jsonpath='{..command[2]}'")
	attempt := func(day, work string) string {
		script := fmt.Sprintf("KUBECONFIG=%s\ndate() { echo %s; }\n", kubeconfig, day)
		return withPlugin(t, script+strings.Replace(command, "./report", work, 1))
	}

	runFailingScript(t, ns, attempt("2027-03-01", "false"))
	shell(t, ns, attempt("2027-03-01", "true"))
	shell(t, ns, attempt("2027-03-01", "false"))
	shell(t, ns, attempt("2027-03-02", "true"))
	awaitOutput(t, ns, "kubectl get distlock report -o jsonpath='{.status.done[*]}'", "report-2027-03-01 report-2027-03-02")
}
