package clients

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver

	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	child "github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/test/framework/database"
)

// orderExample is a program that charges the orders in its arguments.
type orderExample struct {
	command []string
	// usesAgent means that the program needs an agent, and reads its settings from the environment instead of flags.
	usesAgent bool
}

func goExample(t *testing.T) orderExample {
	program := filepath.Join(t.TempDir(), "orders")
	fixture.Must(t, build.Program(t.Context(), "../../../examples/orders", program, build.Options{}))
	return orderExample{command: []string{program}}
}

func djangoExample(t *testing.T) orderExample {
	requireProgram(t, pythonWithLibraries)
	return orderExample{command: []string{pythonWithLibraries, "-B", "../../../examples/orders-django/main.py"}, usesAgent: true}
}

// nodeExample copies the example into a project that has the client and pg.
func nodeExample(t *testing.T) orderExample {
	pg := filepath.Join(env.Root(t), "bin", "node-tools", "node_modules", "pg")
	if _, err := os.Stat(pg); err != nil {
		suite.MissingTool(t, "pg", "run make test-tools")
	}
	project := installNodeClient(t)
	fixture.Must(t, os.Symlink(pg, filepath.Join(project, "node_modules", "pg")))
	fixture.Must(t, os.CopyFS(project, os.DirFS("../../../examples/orders-node")))
	return orderExample{command: []string{"node", filepath.Join(project, "main.mjs")}, usesAgent: true}
}

// shop is an order example with its own database, payment service and namespace.
type shop struct {
	*testing.T
	example   orderExample
	payments  *payments
	postgres  database.Server
	dbName    string
	db        *sql.DB
	cluster   *env.Env
	namespace string
}

// newShop returns a shop that has the lock "orders" and the unpaid orders with these IDs.
func newShop(t *testing.T, example orderExample, postgres database.Server, ids ...string) *shop {
	t.Helper()
	s := &shop{T: t, example: example, postgres: postgres, payments: startPayments(t)}
	s.useNewDatabase()
	s.execSQL(readFile(t, "examples/orders/schema.sql"))
	for _, id := range ids {
		s.execSQL("INSERT INTO orders (id, cents) VALUES ($1, $2)", id, orderCents)
	}
	s.moveTo(testEnv)
	return s
}

// useNewDatabase gives later replicas an empty database.
func (s *shop) useNewDatabase() {
	s.dbName = rand.Text()
	s.postgres.Run(s.T, database.PostgreSQL+"createdb", "--host", s.postgres.Dir, "--username=postgres", s.dbName)
	db, err := sql.Open("pgx", s.source())
	fixture.Must(s, err)
	s.Cleanup(func() { _ = db.Close() })
	s.db = db
}

// moveTo gives later replicas a new namespace with the example's lock.
func (s *shop) moveTo(cluster *env.Env) {
	s.cluster = cluster
	s.namespace = cluster.Namespace(s.T)
	s.shell("kubectl apply -f examples/orders/lock.yaml")
}

func (s *shop) source() string {
	return fmt.Sprintf("host=%s user=postgres database=%s", s.postgres.Dir, s.dbName)
}

// environment returns the variables that name the shop's database, payment service and namespace.
func (s *shop) environment() []string {
	kubeconfig := filepath.Join(s.TempDir(), "kubeconfig")
	fixture.Must(s, s.cluster.KubeconfigIn(s.namespace, kubeconfig))
	return []string{
		"KUBECONFIG=" + kubeconfig, "PAYMENTS_URL=" + s.payments.url, secret,
		"PGHOST=" + s.postgres.Dir, "PGUSER=postgres", "PGDATABASE=" + s.dbName,
	}
}

// shell runs commands in the repository's root, with kubectl, the plugin and PostgreSQL's clients.
func (s *shop) shell(script string) string {
	s.Helper()
	psql := s.postgres.Command(s.Context(), database.PostgreSQL+"psql")
	path := []string{os.Getenv("KUBEBUILDER_ASSETS"), filepath.Dir(plugin), filepath.Dir(psql.Path), os.Getenv("PATH")}
	environment := slices.Concat(psql.Env, s.environment(), []string{"PATH=" + strings.Join(path, ":")})
	return run(s.T, env.Root(s.T), environment, "sh", "-euc", script)
}

func (s *shop) patchLock(name, spec string) {
	s.Helper()
	s.shell(fmt.Sprintf(`kubectl patch distlock %s --type=merge -p '{"spec": %s}'`, name, spec))
}

func (s *shop) execSQL(statement string, args ...any) {
	s.Helper()
	_, err := s.db.ExecContext(s.Context(), statement, args...)
	fixture.Must(s, err)
}

type orderRow struct {
	chargeID string
	token    int64
	version  string // changes with every write, even of the same values
}

func (s *shop) row(id string) orderRow {
	s.Helper()
	var r orderRow
	found := s.db.QueryRowContext(s.Context(), "SELECT coalesce(charge_id, ''), token, xmin::text FROM orders WHERE id = $1", id)
	fixture.Must(s, found.Scan(&r.chargeID, &r.token, &r.version))
	return r
}

func (s *shop) expectRow(id string, want orderRow) {
	s.Helper()
	if got := s.row(id); got != want {
		s.Errorf("order %s has changed from %+v to %+v", id, want, got)
	}
}

func (s *shop) expectPaid(ids ...string) {
	s.Helper()
	for _, id := range ids {
		if got := s.row(id).chargeID; got != chargeFor(id) {
			s.Errorf("order %s has the charge %q, want %q", id, got, chargeFor(id))
		}
	}
}

// replica is one process of the example.
type replica struct {
	*child.Process
	shop  *shop
	agent *process // nil if the example uses none
	log   string
}

// charge starts a replica, which requests all these orders at once.
func (s *shop) charge(ids ...string) *replica {
	s.Helper()
	r := &replica{shop: s, log: filepath.Join(s.TempDir(), "log")}
	cmd := exec.CommandContext(s.Context(), s.example.command[0], s.example.command[1:]...)
	cmd.Env = append(os.Environ(), s.environment()...)
	if s.example.usesAgent {
		r.agent = start(s.T, []string{plugin, "agent", "--port", "0"}, s.environment()...)
		words := strings.Fields(r.agent.expect("serving"))
		cmd.Env = append(cmd.Env, "DISTLOCK_AGENT="+words[len(words)-1], "PYTHONPATH=../../../clients/python")
	} else {
		cmd.Args = append(cmd.Args, "-postgres", "dbname="+s.dbName, "-payments", s.payments.url)
	}
	cmd.Args = append(cmd.Args, ids...)
	log, err := os.Create(r.log)
	fixture.Must(s, err)
	cmd.Stdout = log
	cmd.Stderr = log
	r.Process, err = child.Start(cmd)
	fixture.Must(s, err)
	s.Cleanup(r.Kill)
	fixture.Must(s, log.Close())
	return r
}

func (r *replica) output() string {
	text, err := os.ReadFile(r.log)
	fixture.Must(r.shop, err)
	return string(text)
}

func (r *replica) expectRunning() {
	r.shop.Helper()
	if r.Exited() {
		r.shop.Fatalf("the replica has exited with code %d:\n%s", r.ExitCode(), r.output())
	}
}

// awaitCall returns the payment service's nth call, counted from 1, which this replica is about to make.
func (r *replica) awaitCall(n int) paymentCall {
	r.shop.Helper()
	fixture.Until(r.shop, fmt.Sprint("the payment service gets call ", n), func() bool {
		r.expectRunning()
		return len(r.shop.payments.calls()) >= n
	})
	return r.shop.payments.calls()[n-1]
}

func (r *replica) signalWithAgent(signal syscall.Signal) {
	fixture.Must(r.shop, r.Signal(signal))
	if r.agent != nil {
		r.agent.signal(signal)
	}
}

func (r *replica) expectExit(code int) {
	r.shop.Helper()
	fixture.Until(r.shop, "the replica exits", r.Exited)
	if r.ExitCode() != code {
		r.shop.Fatalf("the replica has exited with code %d, want %d:\n%s", r.ExitCode(), code, r.output())
	}
}

func (r *replica) expectStale() {
	r.shop.Helper()
	r.expectExit(1)
	if !strings.Contains(r.output(), "stale fencing token") {
		r.shop.Fatalf("the replica reports no stale token:\n%s", r.output())
	}
}
