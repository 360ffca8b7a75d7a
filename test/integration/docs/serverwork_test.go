package docs

// These tests run the Job of the page on work that a server does, with real PostgreSQL and psql.

import (
	"database/sql"
	"math"
	"slices"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

const serverWorkPage = "docs/jobs/server-work.md"

// slowLedger is a database with the page's tables. Reading payments blocks until finish is called, so the test decides
// how long the Job's statement takes.
type slowLedger struct {
	t      *testing.T
	db     *sql.DB
	name   string
	finish func()
}

func newSlowLedger(t *testing.T, source, name string) slowLedger {
	t.Helper()
	open := func(source string) *sql.DB {
		db, err := sql.Open("pgx", source)
		fixture.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	_, err := open(source).ExecContext(t.Context(), `CREATE DATABASE "`+name+`"`)
	fixture.Must(t, err)
	db := open(source + " database=" + name)
	_, err = db.ExecContext(t.Context(), `
		CREATE TABLE totals (at timestamptz, cents bigint);
		CREATE VIEW payments AS SELECT 100 AS cents FROM pg_advisory_xact_lock_shared(1)`)
	fixture.Must(t, err)
	blocker, err := db.BeginTx(t.Context(), nil)
	fixture.Must(t, err)
	_, err = blocker.ExecContext(t.Context(), "SELECT pg_advisory_xact_lock(1)")
	fixture.Must(t, err)
	return slowLedger{t: t, db: db, name: name, finish: func() { fixture.Must(t, blocker.Rollback()) }}
}

func (l slowLedger) number(query string, args ...any) (n int) {
	fixture.Must(l.t, l.db.QueryRowContext(l.t.Context(), query, args...).Scan(&n))
	return n
}

// psqlSessions selects the server processes that serve a Job.
const psqlSessions = " FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'psql'"

// awaitStatement waits until a Job's statement is blocked, and returns the ID of its server process.
func (l slowLedger) awaitStatement() (pid int) {
	fixture.Until(l.t, "the statement is running", func() bool {
		pid = l.number("SELECT coalesce(max(pid), 0)" + psqlSessions + " AND wait_event = 'advisory'")
		return pid != 0
	})
	return pid
}

func (l slowLedger) isRunning(pid int) bool {
	return l.number("SELECT count(*)"+psqlSessions+" AND pid = $1", pid) > 0
}

// commits waits until every session of a Job has ended, and returns how many have committed.
func (l slowLedger) commits() int {
	fixture.Until(l.t, "no statement is running", func() bool { return l.number("SELECT count(*)"+psqlSessions) == 0 })
	return l.number("SELECT count(*) FROM totals")
}

// rollupJob returns the page's Job for a database, without the arguments of psql that contain an omitted text.
func rollupJob(t *testing.T, server database.Server, ledger slowLedger, omitted []string) *batchv1.Job {
	t.Helper()
	_, manifest, _ := strings.Cut(markedYAML(t, serverWorkPage, "postgresql"), "---\n")
	job := &batchv1.Job{}
	fixture.Must(t, yaml.UnmarshalStrict([]byte(manifest), job))
	container := &job.Spec.Template.Spec.Containers[0]
	arguments := slices.DeleteFunc(container.Command[1:], func(argument string) bool {
		return slices.ContainsFunc(omitted, func(text string) bool { return strings.Contains(argument, text) })
	})

	// Pods run as local processes here. As the first process of a container, psql would ignore SIGTERM.
	psql := server.Command(t.Context(), database.PostgreSQL+container.Command[0])
	container.Command = append([]string{"sh", "-c", `trap '' TERM; exec "$0" "$@"`, psql.Path}, arguments...)
	container.EnvFrom = nil
	container.Env = []corev1.EnvVar{{Name: "PGHOST", Value: server.Dir}, {Name: "PGUSER", Value: "postgres"}, {Name: "PGDATABASE", Value: ledger.name}}
	for _, variable := range psql.Env {
		if libraries, found := strings.CutPrefix(variable, "LD_LIBRARY_PATH="); found {
			container.Env = append(container.Env, corev1.EnvVar{Name: "LD_LIBRARY_PATH", Value: libraries})
		}
	}
	return job
}

// A statement whose pod is stopped ends and never commits, and the work of a Job that succeeds commits once. Without the
// page's settings, the statement outlives its pod, and commits in addition.
func TestServerWork_InterruptedStatement_Slow(t *testing.T) {
	t.Parallel()
	awaitController(t)
	server, source := database.StartPostgreSQL(t)
	const (
		transaction     = "--single-transaction"
		connectionCheck = "client_connection_check_interval"
	)
	setups := map[string]struct {
		omitted      []string
		isCanceled   bool
		extraCommits int
	}{
		"as documented":        {isCanceled: true},
		"only the transaction": {omitted: []string{connectionCheck}},
		"without the settings": {omitted: []string{connectionCheck, transaction}, extraCommits: 1},
	}
	interruptions := map[string]struct {
		command string
		commits int
	}{
		"revocation":  {command: withPlugin(t, "kubectl distlock revoke ledger Job/rollup"), commits: 1},
		"deadline":    {command: `kubectl patch job rollup -p '{"spec": {"activeDeadlineSeconds": 1}}'`, commits: 0},
		"deleted pod": {command: "kubectl delete pod -l job-name=rollup --wait=false", commits: 1},
	}
	start := func(t *testing.T, omitted []string) (string, fixture.Workspace, slowLedger) {
		ns := namespace(t, lock)
		in := fixture.In(t, testEnv.Client(), ns)
		ledger := newSlowLedger(t, source, ns)
		job := rollupJob(t, server, ledger, omitted)
		job.Namespace = ns
		in.CreateJob(job)
		return ns, in, ledger
	}

	t.Run("undisturbed", func(t *testing.T) {
		t.Parallel()
		_, in, ledger := start(t, nil)
		ledger.awaitStatement()
		ledger.finish()
		in.AwaitJob("rollup", "complete", fixture.Complete)
		if got := ledger.commits(); got != 1 {
			t.Errorf("the work has committed %d times", got)
		}
	})
	for setupName, setup := range setups {
		for name, interruption := range interruptions {
			t.Run(setupName+"/"+name, func(t *testing.T) {
				t.Parallel()
				ns, in, ledger := start(t, setup.omitted)
				interrupted := ledger.awaitStatement()
				pod := fixture.AwaitAny(t, testEnv.Client(), ns, "created", func(*corev1.Pod) bool { return true }, client.HasLabels{batchv1.JobNameLabel})
				if grace := *pod.Spec.TerminationGracePeriodSeconds; grace > 1 {
					t.Fatalf("psql could commit for %d seconds after the interruption", grace)
				}
				shell(t, ns, interruption.command)
				fixture.AwaitGone(t, testEnv.Client(), pod)
				if setup.isCanceled {
					fixture.Until(t, "the server has canceled the statement", func() bool { return !ledger.isRunning(interrupted) })
				} else if !ledger.isRunning(interrupted) {
					t.Error("the statement has ended with its pod, so the page's connection check is unnecessary")
				}

				ledger.finish()
				in.AwaitJob("rollup", "finished", fixture.Finished)
				if got, want := ledger.commits(), interruption.commits+setup.extraCommits; got != want {
					t.Errorf("the work has committed %d times, want %d", got, want)
				}
			})
		}
	}
}

// With the page's fencing statement, the Job commits only if no later holder has stored its token.
func TestServerWork_FencingToken_Slow(t *testing.T) {
	t.Parallel()
	awaitController(t)
	server, source := database.StartPostgreSQL(t)
	var fence []string
	fixture.Must(t, yaml.UnmarshalStrict([]byte(markedYAML(t, serverWorkPage, "fence")), &fence))
	cases := map[string]struct {
		storedToken int64
		commits     int
	}{
		"after an earlier holder": {storedToken: 0, commits: 1},
		"after a later holder":    {storedToken: math.MaxInt64, commits: 0},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t, lock)
			in := fixture.In(t, testEnv.Client(), ns)
			ledger := newSlowLedger(t, source, ns)
			ledger.finish()
			_, err := ledger.db.ExecContext(t.Context(), "CREATE TABLE distlock_fence (resource text PRIMARY KEY, token bigint NOT NULL)")
			fixture.Must(t, err)
			_, err = ledger.db.ExecContext(t.Context(), "INSERT INTO distlock_fence VALUES ('ledger', $1)", tc.storedToken)
			fixture.Must(t, err)

			job := rollupJob(t, server, ledger, nil)
			job.Namespace = ns
			job.Spec.BackoffLimit = new(int32(0))
			container := &job.Spec.Template.Spec.Containers[0]
			container.Command = slices.Insert(container.Command, len(container.Command)-1, fence...)
			in.CreateJob(job)
			in.AwaitJob("rollup", "finished", fixture.Finished)
			if got := ledger.commits(); got != tc.commits {
				t.Errorf("the work has committed %d times, want %d", got, tc.commits)
			}
		})
	}
}

// runToEnd runs the page's Job once, with other statements in place of its own. It reports whether the Job has succeeded.
func runToEnd(t *testing.T, server database.Server, ledger slowLedger, statements, omitted []string) bool {
	t.Helper()
	ns := namespace(t, lock)
	job := rollupJob(t, server, ledger, append(omitted, "INSERT INTO totals"))
	job.Namespace = ns
	job.Spec.BackoffLimit = new(int32(0))
	container := &job.Spec.Template.Spec.Containers[0]
	container.Command = append(container.Command, statements...)
	in := fixture.In(t, testEnv.Client(), ns)
	in.CreateJob(job)
	return fixture.Complete(in.AwaitJob("rollup", "finished", fixture.Finished))
}

// The page's arguments replace an invalid index, and keep a valid one.
func TestServerWork_ConcurrentIndex_Slow(t *testing.T) {
	t.Parallel()
	awaitController(t)
	server, source := database.StartPostgreSQL(t)
	var statements []string
	fixture.Must(t, yaml.UnmarshalStrict([]byte(markedYAML(t, serverWorkPage, "index")), &statements))
	ledger := newSlowLedger(t, source, "orders")
	ledger.finish()
	_, err := ledger.db.ExecContext(t.Context(), "CREATE TABLE orders (number int); INSERT INTO orders VALUES (1), (1)")
	fixture.Must(t, err)
	validIndex := func() int {
		return ledger.number("SELECT coalesce(max(indexrelid::int), 0) FROM pg_index WHERE indrelid = 'orders'::regclass AND indisvalid")
	}
	succeeds := func() bool { return runToEnd(t, server, ledger, statements, []string{"--single-transaction"}) }

	if succeeds() { // it fails at the duplicate, and leaves an invalid index as an interruption does
		t.Fatal("the index was created in spite of a duplicate")
	}
	_, err = ledger.db.ExecContext(t.Context(), "DELETE FROM orders")
	fixture.Must(t, err)
	if !succeeds() || validIndex() == 0 {
		t.Fatal("the retry has not created a valid index")
	}
	created := validIndex()
	if !succeeds() || validIndex() != created {
		t.Error("a rerun has not kept the valid index")
	}
	if indexes := ledger.number("SELECT count(*) FROM pg_index WHERE indrelid = 'orders'::regclass"); indexes != 1 {
		t.Errorf("the table has %d indexes", indexes)
	}
}

// A statement that replaces the page's own reaches psql whole, with operators and comments that YAML could misread.
func TestServerWork_StatementIsKeptWhole(t *testing.T) {
	const statement = "UPDATE customers SET city = profile #>> '{address,city}' -- note: only one\n          WHERE id = 1"
	_, manifest, _ := strings.Cut(markedYAML(t, serverWorkPage, "postgresql"), "---\n")
	manifest = strings.Replace(manifest, "INSERT INTO totals SELECT now(), sum(cents) FROM payments", statement, 1)
	job := &batchv1.Job{}
	fixture.Must(t, yaml.UnmarshalStrict([]byte(manifest), job))
	command := job.Spec.Template.Spec.Containers[0].Command
	if got := command[len(command)-1]; !strings.HasSuffix(got, "-- note: only one\nWHERE id = 1") {
		t.Errorf("psql gets %q", got)
	}
}
