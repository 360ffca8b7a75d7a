package integration

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// agingProxy forwards requests as the administrator, and shows each CronJob and lock as created in June 2019. A period starts
// after that creation, so a test would otherwise have to wait for each scheduled time.
type agingProxy struct {
	url string

	mu    sync.Mutex
	paths []string
}

var creationTimestamp = regexp.MustCompile(`"creationTimestamp":"[^"]*"`)

func newAgingProxy(t *testing.T) *agingProxy {
	t.Helper()
	forward := newForwarder(t).(*httputil.ReverseProxy)
	forward.ModifyResponse = func(response *http.Response) error {
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if agedPath.MatchString(response.Request.URL.Path) {
			body = creationTimestamp.ReplaceAll(body, []byte(`"creationTimestamp":"2019-06-01T00:00:00Z"`))
		}
		response.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	p := &agingProxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.paths = append(p.paths, r.URL.Path)
		p.mu.Unlock()
		if agedPath.MatchString(r.URL.Path) {
			r.Header.Set("Accept", "application/json")
			r.Header.Del("Accept-Encoding")
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

var agedPath = regexp.MustCompile(`/namespaces/[^/]+/(cronjobs|distlocks)`)

// rerun runs the subcommand for the new years from 2020 to 2025.
func (p *agingProxy) rerun(t *testing.T, ns string, args ...string) result {
	t.Helper()
	return distlock(t, ns, append([]string{"rerun", "--server", p.url, "--since=2000-01-01T00:00:00Z", "--until=2025-06-01T00:00:00Z"}, args...)...)
}

// requestsIn returns the resources of the requests so far in a namespace.
func (p *agingProxy) requestsIn(ns string) (resources []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, path := range p.paths {
		if _, resource, found := strings.Cut(path, "/namespaces/"+ns+"/"); found {
			resources = append(resources, resource)
		}
	}
	return resources
}

func newYearsInUTC(years ...int) (lines string) {
	for _, year := range years {
		lines += newYearOf(year).UTC().Format(time.RFC3339) + "\n"
	}
	return lines
}

// One command reruns the missing times of two CronJobs in their order, although one fails and the controller is down. It leaves out
// the Unknown ones, and says so. Repeating it creates only what is still missing.
func TestRerunPeriod_MakesUpForMissingTimes(t *testing.T) {
	t.Parallel()
	ns, dir, proxy := testEnv.Namespace(t), t.TempDir(), newAgingProxy(t)
	lockIn(t, ns, "ledger", fixture.Spec(v1alpha1.DistLockSpec{Remember: 100}))
	failsOnceFor2023 := fmt.Sprintf("cd %s; echo $DISTLOCK_SCHEDULED_TIME >>runs; [ $DISTLOCK_SCHEDULED_TIME != 2022-12-31T18:30:00Z ] || ! mkdir failed", dir)
	for i, c := range []struct {
		name      string
		succeeded []int
	}{{name: "billing", succeeded: []int{2021, 2022, 2024}}, {name: "audit", succeeded: []int{2022, 2023, 2025}}} {
		script := map[string]string{"billing": failsOnceFor2023, "audit": "echo $DISTLOCK_SCHEDULED_TIME >>" + dir + "/runs"}[c.name]
		cron := billing(t, ns, c.name, script, map[string]string{"once": c.name})
		patch(t, cron, `{"metadata": {"labels": {"team": "billing"}}}`)
		for _, year := range c.succeeded {
			runAt(t, cron, newYearOf(year))
		}
		untilRecorded(t, ns, 3*(i+1))
	}
	fixture.Must(t, os.Remove(filepath.Join(dir, "runs")))

	listed := proxy.rerun(t, ns, "-l", "team=billing", "--dry-run").expectExit(t, cli.ExitFailed, "Unknown times were left out")
	const table = `CRONJOB  FIRST                 LAST                  TIMES  STATE    REASON
audit    2019-12-31T18:30:00Z  2020-12-31T18:30:00Z  2      Unknown  the lock's records may not reach back that far
audit    2023-12-31T18:30:00Z  2023-12-31T18:30:00Z  1      Missing  the lock has no record of it
billing  2019-12-31T18:30:00Z  2019-12-31T18:30:00Z  1      Unknown  the lock's records may not reach back that far
billing  2022-12-31T18:30:00Z  2022-12-31T18:30:00Z  1      Missing  the lock has no record of it
billing  2024-12-31T18:30:00Z  2024-12-31T18:30:00Z  1      Missing  the lock has no record of it
`
	if !strings.HasPrefix(listed.out, table) {
		t.Errorf("the dry run printed:\n%s", listed.out)
	}
	expectJobCount(t, ns, 6)

	restart := stopController(t, ns)
	created := strings.Fields(strings.ReplaceAll(proxy.rerun(t, ns, "cronjob/billing", "cronjob/audit", "-o", "name").expectExit(t, cli.ExitFailed).out, "job.batch/", ""))
	proxy.rerun(t, ns, "-l", "team=billing").expectExit(t, cli.ExitFailed, "In progress")
	expectJobCount(t, ns, 9)
	restart()
	var previous *batchv1.Job
	for _, name := range created {
		job := untilJob(t, ns, name, "finished", jobHasEnded)
		if previous != nil && !previous.CreationTimestamp.Before(&job.CreationTimestamp) {
			t.Errorf("%s was not created in a later second than %s, so a new controller could reorder them", name, previous.Name)
		}
		previous = job
	}
	untilRecorded(t, ns, 8)

	const since = "--since=2021-12-31T00:00:00Z"
	proxy.rerun(t, ns, "-l", "team=billing", since).expectExit(t, 0, "has failed", "created")
	untilRecorded(t, ns, 9)
	if last := proxy.rerun(t, ns, "-l", "team=billing", since).expectExit(t, 0, "has done 4 of 4"); last.out != "" {
		t.Errorf("with nothing left to do, rerun printed %s", last.out)
	}
	if got, _ := os.ReadFile(filepath.Join(dir, "runs")); string(got) != newYearsInUTC(2023, 2024, 2025, 2023) {
		t.Errorf("the reruns were for:\n%s", got)
	}
}

// After an import, a time without a record may have succeeded in the old cluster.
func TestRerunPeriod_AfterImport(t *testing.T) {
	t.Parallel()
	ns, proxy := ledgerWithRemember(t), newAgingProxy(t)
	runAt(t, billing(t, ns, "billing", "true", map[string]string{"once": "billing"}), newYearOf(2020))
	untilRecorded(t, ns, 1)
	proxy.rerun(t, ns, "cronjob/billing", "--dry-run").expectExit(t, 0, "5      Missing")
	export, err := testEnv.Kubectl(t.Context(), "get", "distlocks", "-n", ns, "-o", "json")
	fixture.Must(t, err)
	file := filepath.Join(t.TempDir(), "locks.json")
	fixture.Must(t, os.WriteFile(file, export, 0o600))
	distlock(t, ns, "import", file).expectSuccess(t)
	proxy.rerun(t, ns, "cronjob/billing").expectExit(t, cli.ExitFailed, "5      Unknown")
	expectJobCount(t, ns, 1)
}

// Without once, a period needs --force, and still leaves out a visible success.
func TestRerunPeriod_WithoutOnce(t *testing.T) {
	t.Parallel()
	ns, proxy := newLedgerNamespace(t), newAgingProxy(t)
	expectOutcome(t, ns, runAt(t, billing(t, ns, "billing", "true", nil), newYearOf(2022)).Name, v1alpha1.OutcomeSucceeded)
	proxy.rerun(t, ns, "cronjob/billing").expectExit(t, cli.ExitFailed, "has no distlock.dev/once", "--force")
	expectJobCount(t, ns, 1)
	names := proxy.rerun(t, ns, "cronjob/billing", "--force", "--dry-run=server", "-o", "name").expectSuccess(t).out
	if len(strings.Fields(names)) != 5 || strings.Contains(names, fmt.Sprint(newYearOf(2022).Unix()/60)) {
		t.Errorf("the reruns are:\n%s", names)
	}
}

// A period that cannot be made up for as a whole creates no Job. It never reaches before the CronJob's creation.
func TestRerunPeriod_Refused(t *testing.T) {
	t.Parallel()
	ns, proxy := newLedgerNamespace(t), newAgingProxy(t)
	for name, schedule := range map[string]string{"billing": "0 0 1 1 *", "weekly": "0 0 * * 1", "frequent": "* * * * *", "interval": "@every 8760h"} {
		billing(t, ns, name, "true", nil, func(s *batchv1.CronJobSpec) { s.Schedule, s.Suspend = schedule, new(true) })
	}
	patch(t, billing(t, ns, "unlocked", "true", nil), `{"metadata": {"annotations": null}}`)
	for line, c := range map[string]struct {
		code int
		said string
	}{
		"cronjob/weekly --force":                      {code: cli.ExitFailed, said: "exceed the limit of 100"},
		"cronjob/frequent --force":                    {code: cli.ExitUsage, said: "more than 50000 scheduled times"},
		"cronjob/interval --force":                    {code: cli.ExitUsage, said: "has no fixed times"},
		"cronjob/unlocked --force":                    {code: cli.ExitFailed, said: "requests no lock"},
		"cronjob/billing cronjob/weekly --force":      {code: cli.ExitUsage, said: "only one CronJob"},
		"-l team=billing --force":                     {code: cli.ExitUsage, said: "only one CronJob"},
		"-l team=billing":                             {code: cli.ExitFailed, said: "no CronJob"},
		"-l team=billing cronjob/billing":             {code: cli.ExitUsage, said: "needs either"},
		"job/billing-1":                               {code: cli.ExitUsage, said: "must be cronjob/NAME"},
		"cronjob/billing --since=1h":                  {code: cli.ExitUsage, said: "after the end of the period"},
		"cronjob/billing --since=-1h":                 {code: cli.ExitUsage, said: "must be a positive duration"},
		"cronjob/billing --force --during-pause=fix":  {code: cli.ExitUsage, said: "during-pause"},
		"cronjob/billing --force --time-zone=Etc/UTC": {code: cli.ExitUsage, said: "differs from the CronJob's"},
	} {
		proxy.rerun(t, ns, strings.Fields(line)...).expectExit(t, c.code, c.said)
	}
	distlock(t, ns, "rerun", "cronjob/billing", "--since=900d", "--force").expectExit(t, 0, "0 of 0 scheduled times since its creation")
	expectNoJobs(t, ns)
}

// A period cannot include a run of another schedule. The suggested period begins after that run, and is still a dry run.
func TestRerunPeriod_OtherSchedule(t *testing.T) {
	t.Parallel()
	ns, proxy := newLedgerNamespace(t), newAgingProxy(t)
	cron := billing(t, ns, "billing", "true", nil)
	expectOutcome(t, ns, runAt(t, cron, newYearOf(2022).Add(time.Hour)).Name, v1alpha1.OutcomeSucceeded)
	refused := proxy.rerun(t, ns, "cronjob/billing", "--force", "--dry-run").expectExit(t, cli.ExitFailed, "another schedule", "--since=2021-12-31T19:30:01Z")
	paste(t, refused.err, "distlock rerun")
	expectJobCount(t, ns, 1)

	// The zone of a selection is for the CronJobs that have none, and is rejected for this one alone.
	ofSelection := proxy.rerun(t, ns, "-l", "!team", "--time-zone=Etc/UTC", "--dry-run").expectExit(t, cli.ExitFailed, "another schedule")
	pasteExpecting(t, ofSelection.err, "distlock rerun", cli.ExitFailed) // its times are Unknown
}

// The number of requests does not grow with that of the CronJobs, and the Jobs are listed once.
func TestRerunPeriod_Requests(t *testing.T) {
	t.Parallel()
	ns, proxy := testEnv.Namespace(t), newAgingProxy(t)
	for i := range 12 {
		name := fmt.Sprint("billing-", i)
		lockIn(t, ns, name)
		billing(t, ns, name, "true", map[string]string{"lock": name})
	}
	proxy.rerun(t, ns, "-l", "!team", "--dry-run").expectExit(t, cli.ExitFailed, "billing-11")
	if got := proxy.requestsIn(ns); !slices.Equal(got, []string{"cronjobs", "jobs", "distlocks", "lockhistories"}) {
		t.Errorf("the requests were for %v", got)
	}
}
