package clients

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

// When orders outlive their database or their per-key lock, valid holders are rejected only where the page says so,
// and its commands cure that. Each case starts on a cluster with 19-digit tokens, where 4711 and 4712 have been charged.
func TestOrders_RestoredOrMoved_Weekly(t *testing.T) {
	postgres, _ := database.StartPostgreSQL(t)
	example := goExample(t)
	original := env.New(t, env.WithNanosecondRevisions)
	faults.StartReplica(t, original.Cluster, faults.ReplicaOptions{Flags: []string{"--leader-elect=false"}})
	for name, play := range map[string]func(*shop){
		"RestoredDatabase": restoredDatabase,
		"CopiedDatabase":   copiedDatabase,
		"NewCluster":       newCluster,
		"RestoredCluster":  restoredCluster,
		"RecreatedLock":    recreatedLock,
		"RenamedLock":      renamedLock,
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, example, postgres, "4711", "4712", "4713")
			s.payments.replyToAll()
			s.moveTo(original)
			s.charge("4711", "4712").expectExit(0)
			play(s)
		})
	}
}

// The restored database accepts every holder, but has forgotten a charge.
func restoredDatabase(s *shop) {
	restore := s.backUp()
	s.charge("4711", "4713").expectExit(0)
	restore()
	if unpaid := s.shell(env.Commands(s.T, transactionsPage, "unpaid")); unpaid != "4713\n" {
		s.Errorf("the unpaid orders are %q", unpaid)
	}
	s.charge("4711", "4713").expectExit(0)
	s.payments.expectKeys("4711", "4712", "4713", "4713")
}

func copiedDatabase(s *shop) {
	restore := s.backUp()
	restore()
	s.moveTo(testEnv)
	s.expectCure("reset")
}

func newCluster(s *shop) {
	s.moveTo(testEnv)
	s.expectCure("raise")
}

// The database has tokens that the cluster has forgotten, also for a key that it lacks.
func restoredCluster(s *shop) {
	s.execSQL("UPDATE orders SET token = (SELECT max(token) + 1000000 FROM orders)")
	s.charge("4711").expectStale()
	s.shell("kubectl distlock raise --all -A")
	s.charge("4711", "4712", "4713").expectExit(0)
}

// Only a lock that was raised needs the cure.
func recreatedLock(s *shop) {
	s.recreateLock()
	s.charge("4711", "4712").expectExit(0)

	newCluster(s)
	s.recreateLock()
	s.expectCure("raise")
}

// The example has a fixed lock name, so a command stands in for the release that uses the name "purchases".
func renamedLock(s *shop) {
	const create = "kubectl distlock create purchases --per-key"
	s.shell(create)
	s.expectRenamedHolder("UPDATE 1")
	s.expectCure("raise") // a rollback finds the old keys

	newCluster(s)
	s.shell(create)
	s.expectRenamedHolder("UPDATE 0")
	raise := env.Commands(s.T, transactionsPage, "raise")
	s.shell(strings.Replace(raise, "lock=orders", "lock=purchases", 1))
	s.expectRenamedHolder("UPDATE 1")
}

// expectRenamedHolder stores a token of the lock "purchases" in order 4711, and compares what psql reports.
func (s *shop) expectRenamedHolder(want string) {
	s.Helper()
	out := s.shell(`kubectl distlock run purchases --key 4711 -- sh <<'EOF'
psql -X -c "UPDATE orders SET token = $DISTLOCK_FENCING_TOKEN WHERE id = '4711' AND token <= $DISTLOCK_FENCING_TOKEN"
EOF`)
	if !strings.Contains(out, want) {
		s.Fatalf("printed %q, want %q", out, want)
	}
}

// expectCure expects a valid holder to be rejected until the page's commands have run. The rejected request leaves the
// key of 4711 behind, whereas a new parent has no key for 4712 yet.
func (s *shop) expectCure(marker string) {
	s.Helper()
	s.charge("4711").expectStale()
	commands := env.Commands(s.T, transactionsPage, marker)
	s.Log(s.shell(commands))
	s.shell(commands) // they can be repeated
	s.charge("4711", "4712", "4713").expectExit(0)
	s.payments.expectKeys("4711", "4712", "4713")
}

// backUp dumps the database. The returned function switches the shop to a new database with that content.
func (s *shop) backUp() (restore func()) {
	dump := filepath.Join(s.TempDir(), "dump.sql")
	s.shell("pg_dump -f " + dump)
	return func() {
		s.useNewDatabase()
		s.shell("psql -X -v ON_ERROR_STOP=1 -f " + dump)
	}
}

func (s *shop) recreateLock() {
	s.shell("kubectl delete distlock orders")
	fixture.Until(s, "the keys are deleted", func() bool { return s.shell("kubectl get distlocks -o name") == "" })
	s.shell("kubectl apply -f examples/orders/lock.yaml")
}
