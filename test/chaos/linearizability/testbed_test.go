package linearizability

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
	"github.com/distlock-dev/distlock/test/framework/database"
)

// capacity and slots configure each lock. The other two variables list the multi-lock requests and all the workers'
// requests.
var (
	capacity = map[string]int{"pool": 3, "pair": 2, "many": 8, history.SlotsLock: 3, history.RunOnceLock: 0, history.LocalTurnsLock: 0}
	slots    = map[string][]string{history.SlotsLock: {"red", "green", "blue"}}
	several  = []string{"disk,network", "tape,disk", "lock0,network," + history.SlotsLock, "lock1,lock2"}
	asked    []string
)

// quietLocks are each shared by only two goroutines. A lost wakeup leaves such a lock free, while on a busy one the other
// requests would hide it.
var quietLocks = []string{"long-a", "long-b", "long-c", "long-d", "long-e", "long-f"}

func init() {
	for i := range 4 {
		capacity[fmt.Sprint("lock", i)] = 0
	}
	asked = append(slices.Sorted(maps.Keys(capacity)), several...)
	capacity[history.BurstLock] = 3
	for _, name := range slices.Concat([]string{"disk", "network", "tape", sessions, probe}, sessionLocks, quietLocks) { // some of these are never requested alone
		capacity[name] = 0
	}
}

// testbed holds the components of one run.
type testbed struct {
	*env.Env
	infrastructure

	tree            string // top of the source
	disk            string // the disk of the first etcd, if it is a small one; else empty
	namespace       string
	seed            uint64
	histories       string
	peers           *peers
	etcds           []*cluster.Component // all members
	secondAPIServer *cluster.Component   // the API server on the last of them
	servers         []*rest.Config       // of both API servers
	proxies         []*faults.Proxy
	links           []*faults.Link // each has some of the workers
	replicas        []*faults.Replica
	secondLeader    *faults.Replica // a controller that leads without asking
	workers         []*faults.Program
	commands        []*faults.Program // workers that "kubectl distlock run" runs
	admin           *faults.Admin
	faultFree       period
	ticks           []tick
}

// infrastructure holds the components that several runs share.
type infrastructure struct {
	programs  string // the directory of the controller and the worker
	registers string // the data source of the database
}

// prepare builds the programs with patches into a directory, and starts a database.
func prepare(t *testing.T, dir string, patches []patch) infrastructure {
	t.Helper()
	fixture.Must(t, os.MkdirAll(dir, 0o700))
	flag, err := overlay(env.Root(t), dir, slices.Concat(commonPatches, patches))
	fixture.Must(t, err)
	for program, source := range map[string]string{"manager": ".", "worker": "test/chaos/linearizability/worker", "kubectl-distlock": "cmd/kubectl-distlock"} {
		fixture.Must(t, build.Program(t.Context(), filepath.Join(env.Root(t), source), filepath.Join(dir, program), build.Options{Flags: []string{flag}}))
	}
	_, registers := database.StartPostgreSQL(t)
	return infrastructure{dir, registers}
}

// newTestbed starts everything except the replicas and the workers.
func newTestbed(t *testing.T, sc scenario) *testbed {
	t.Helper()
	s := &testbed{
		infrastructure: sc.infrastructure, tree: env.Root(t), seed: sc.seed, histories: t.ArtifactDir(), namespace: "shared",
	}
	fixture.Must(t, s.createTables(t.Context()))
	s.startControlPlane(t)
	s.admin = &faults.Admin{Client: s.Client(), Namespace: s.namespace, Rand: faults.NewRand(s.seed, 1000)}
	fixture.Must(t, s.createObjects(t.Context()))
	fixture.Must(t, s.addProxies(t.Context()))
	fixture.Must(t, s.addReplicas(t.Context()))
	fixture.Must(t, s.addWorkers(t.Context()))
	t.Cleanup(s.disconnect)
	return s
}

func (s *testbed) createTables(ctx context.Context) error {
	db, err := sql.Open("pgx", s.registers)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	if _, err := db.ExecContext(ctx, "DROP SCHEMA public CASCADE; CREATE SCHEMA public"); err != nil { // this removes the data of the run before
		return err
	}
	if err := fence.PostgreSQL.CreateTable(ctx, db); err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "CREATE TABLE journal (register TEXT, n BIGINT, token BIGINT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (register, n))")
	return err
}

// createObjects creates the namespace, its locks, and the workers' account.
func (s *testbed) createObjects(ctx context.Context) error {
	meta := metav1.ObjectMeta{Namespace: s.namespace, Name: "worker"}
	objects := []client.Object{
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.namespace}},
		&corev1.ServiceAccount{ObjectMeta: meta},
		&rbacv1.RoleBinding{
			ObjectMeta: meta,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "distlock-holder-role"},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: meta.Namespace, Name: meta.Name}},
		},
	}
	for name, permits := range capacity {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: name}}
		l.Spec.LeaseDurationSeconds, l.Spec.Slots = leaseSeconds, slots[name]
		if permits > 0 && l.Spec.Slots == nil {
			l.Spec.Capacity = new(int32(permits))
		}
		l.Spec.PerKey = name == sessions
		l.Spec.MaxHoldPolicy = v1alpha1.MaxHoldRequeue // the Jobs have no retries, so a revocation would otherwise fail them
		if name == history.RunOnceLock {
			l.Spec.Remember = 100 // eight minutes
		}
		objects = append(objects, l)
	}
	for _, o := range objects {
		if err := s.Client().Create(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

func (s *testbed) addReplicas(ctx context.Context) error {
	direct, err := s.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return err
	}
	for i, name := range []string{"a", "b", "impostor"} {
		kubeconfig := filepath.Join(s.Dir(), "kubeconfig-"+name)
		if err := s.kubeconfig(direct, kubeconfig, i); err != nil {
			return err
		}
		r, err := faults.NewReplica(ctx, s.Cluster, faults.ReplicaOptions{Name: name, Path: filepath.Join(s.programs, "manager"), Kubeconfig: kubeconfig, Flags: []string{env.WithoutWebhook}})
		if err != nil {
			return err
		}
		r.Env = s.environment(name, kubeconfig)
		s.replicas = append(s.replicas, r)
	}
	s.replicas, s.secondLeader = s.replicas[:2], s.replicas[2]
	s.secondLeader.Args = slices.DeleteFunc(s.secondLeader.Args, func(arg string) bool { return arg == "--leader-elect" })
	return nil
}

func (s *testbed) addWorkers(ctx context.Context) error {
	direct, err := s.ServiceAccountKubeconfig(ctx, s.namespace, "worker")
	if err != nil {
		return err
	}
	add := func(to *[]*faults.Program, name string, i int, command []string) error {
		kubeconfig := filepath.Join(s.Dir(), "kubeconfig-"+name)
		*to = append(*to, &faults.Program{
			Name: name, LogFile: filepath.Join(s.Dir(), "logs", name+".log"),
			Path: command[0], Args: command[1:], Env: s.environment(name, kubeconfig),
		})
		return s.kubeconfig(direct, kubeconfig, i)
	}
	for i := range *workers {
		name, locks := fmt.Sprint("worker", i), asked
		if i%4 == 0 { // its goroutines often want the same lock
			locks = append(slices.Repeat([]string{history.LocalTurnsLock}, len(locks)), locks...)
		}
		two := []string{sessionLocks[i%len(sessionLocks)], sessionLocks[(i+1)%len(sessionLocks)]}
		command := s.worker(name, strings.Join(slices.Concat(locks, slices.Repeat(two, len(locks)/4)), " "))
		command = append(command, "-quiet="+quietLocks[i/2%len(quietLocks)])
		if i%3 < 2 {
			command = append(command, "-sessions="+sessions, "-silence="+s.silenceFile())
		}
		if err := add(&s.workers, name, i, command); err != nil {
			return err
		}
	}
	for i, locks := range several {
		name := fmt.Sprint("command", i)
		if err := add(&s.commands, name, i, append(s.worker(name, locks), "-plugin="+filepath.Join(s.programs, "kubectl-distlock"))); err != nil {
			return err
		}
	}
	return nil
}

// kubeconfig writes a kubeconfig for the next API server's link, round-robin.
func (s *testbed) kubeconfig(direct, copied string, i int) error {
	i %= len(s.links)
	return s.proxies[i].Kubeconfig(direct, copied, s.links[i].Address())
}

// worker returns the command of a worker.
func (s *testbed) worker(name, locks string) []string {
	return []string{
		filepath.Join(s.programs, "worker"), "-name=" + name, "-namespace=" + s.namespace, "-locks=" + locks,
		"-history=" + s.histories, "-registers=" + s.registers, fmt.Sprint("-seed=", s.seed),
	}
}

func (s *testbed) environment(program, kubeconfig string) []string {
	return append(os.Environ(), "KUBECONFIG="+kubeconfig, "WALL_CLOCK="+s.clockOf(program))
}
