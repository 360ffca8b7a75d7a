package clients

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

const transactionsPage = "docs/tasks/transactions.md"

// orderIDs returns the sorted IDs of 20 orders, starting with 4711.
func orderIDs() []string {
	ids := make([]string, 20)
	for i := range ids {
		ids[i] = fmt.Sprint(4711 + i)
	}
	return ids
}

// Each order example charges an order once, through races, crashes and pauses. The languages run one at a time,
// because their bursts of requests would delay the renewals of short leases.
func TestOrders_ChargedOnce(t *testing.T) {
	postgres, _ := database.StartPostgreSQL(t)
	for language, prepare := range map[string]func(*testing.T) orderExample{"go": goExample, "django": djangoExample, "node": nodeExample} {
		t.Run(language, func(t *testing.T) {
			example := prepare(t)
			t.Run("Simultaneous", func(t *testing.T) { simultaneousRequests(newShop(t, example, postgres, orderIDs()...)) })
			for name, play := range map[string]func(*shop){"Killed": killedDuringCall, "Paused": pausedDuringCall, "StaleStatements": staleStatements, "NoChargeID": noChargeID} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					play(newShop(t, example, postgres, "4711"))
				})
			}
		})
	}
}

// The service replies only when every request is either calling it or waiting for a lock.
func simultaneousRequests(s *shop) {
	ids := orderIDs()
	first := s.charge(ids...)
	second := s.charge(ids...)
	fixture.Until(s, "both replicas have requested every order", func() bool {
		first.expectRunning()
		second.expectRunning()
		calls := len(s.payments.calls())
		return calls >= len(ids) && calls+s.countWaiters() >= 2*len(ids)
	})
	var open int
	const transactions = "SELECT count(*) FROM pg_stat_activity WHERE datname = $1 AND state = 'idle in transaction'"
	fixture.Must(s, s.db.QueryRowContext(s.Context(), transactions, s.dbName).Scan(&open))
	if open > 0 {
		s.Errorf("%d transactions are open during the calls", open)
	}
	s.payments.expectKeys(ids...)

	s.payments.replyToAll()
	first.expectExit(0) // a stale token causes code 1
	second.expectExit(0)
	s.payments.expectKeys(ids...)
	s.expectPaid(ids...)
}

func (s *shop) countWaiters() int {
	var locks v1alpha1.DistLockList
	fixture.Must(s, s.cluster.Client().List(s.Context(), &locks, client.InNamespace(s.namespace)))
	waiters := 0
	for _, l := range locks.Items {
		waiters += len(l.Status.Queue)
	}
	return waiters
}

func killedDuringCall(s *shop) {
	lease := 4
	if s.example.usesAgent {
		lease = 120 // longer than the successor waits, so the agent has to release the lock
	}
	s.patchLock("orders", fmt.Sprintf(`{"leaseDurationSeconds": %d}`, lease))
	killed := s.charge("4711")
	killed.awaitCall(1)
	killed.Kill()

	successor := s.startSuccessor()
	successor.awaitCall(2).reply()
	successor.expectExit(0)
	s.payments.expectKeys("4711", "4711")
	s.expectPaid("4711")
}

func pausedDuringCall(s *shop) {
	s.patchLock("orders", `{"leaseDurationSeconds": 4}`)
	paused := s.charge("4711")
	lateCall := paused.awaitCall(1)
	paused.signalWithAgent(syscall.SIGSTOP)
	pausedToken := s.row("4711").token

	successor := s.startSuccessor()
	successorCall := successor.awaitCall(2)
	stored := s.row("4711")
	if stored.token <= pausedToken {
		s.Fatalf("the order has the token %d after %d", stored.token, pausedToken)
	}
	lateCall.reply()
	paused.signalWithAgent(syscall.SIGCONT)
	paused.expectExit(1)
	s.expectRow("4711", stored)

	successorCall.reply()
	successor.expectExit(0)
	s.payments.expectKeys("4711", "4711")
	s.expectPaid("4711")
}

// A reply without a charge is an error, after which a retry records the order.
func noChargeID(s *shop) {
	s.payments.replyToAll()
	s.payments.omitsID.Store(true)
	s.charge("4711").expectExit(1)
	s.payments.omitsID.Store(false)
	s.charge("4711").expectExit(0)
	s.expectPaid("4711")
}

// startSuccessor requests order 4711 with a lease that outlasts the test.
func (s *shop) startSuccessor() *replica {
	s.patchLock("orders.4711", `{"leaseDurationSeconds": 120}`)
	return s.charge("4711")
}

// The replicas keep their locks, so only their SQL statements can reject them. As floats, all these tokens are equal.
func staleStatements(s *shop) {
	s.patchLock("orders", fmt.Sprintf(`{"minFencingToken": %d}`, cluster.Nanoseconds))
	late := s.charge("4711")
	late.awaitCall(1)
	s.execSQL("UPDATE orders SET token = token + 10")
	stored := s.row("4711")
	s.payments.replyToAll()
	late.expectStale()
	s.expectRow("4711", stored)

	// A holder that is stale from the start neither calls the service nor lowers the token.
	s.charge("4711").expectStale()
	s.payments.expectKeys("4711")
	if token := s.row("4711").token; token != stored.token {
		s.Errorf("the token has changed from %d to %d", stored.token, token)
	}
}

// Each excerpt on the page is part of the file that its marker names.
func TestOrders_DocumentedExcerpts(t *testing.T) {
	marked := regexp.MustCompile("(?s)<!-- from (\\S+) -->\n```[a-z]+\n(.*?)```")
	excerpts := marked.FindAllStringSubmatch(readFile(t, transactionsPage), -1)
	if len(excerpts) == 0 {
		t.Fatal("the page has no excerpts")
	}
	for _, excerpt := range excerpts {
		if !strings.Contains(readFile(t, excerpt[1]), excerpt[2]) {
			t.Errorf("%s lacks\n%s", excerpt[1], excerpt[2])
		}
	}
}
