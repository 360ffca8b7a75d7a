package clients

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

const transactionsPage = "docs/services/transactions.md"

// orderIDs returns the sorted IDs of 20 orders, starting with 4711.
func orderIDs() []string {
	ids := make([]string, 20)
	for i := range ids {
		ids[i] = fmt.Sprint(4711 + i)
	}
	return ids
}

// casesByLanguage test what only one example does itself. A server or a connection pool does it for the others.
var casesByLanguage = map[string]map[string]func(*shop){
	"go":     {"Terminated": terminatedDuringCall, "Revoked": revokedDuringCall},
	"django": {"Disconnected": disconnectedDuringCall},
}

// Each order example charges an order once, through races, crashes and pauses. The languages run one at a time,
// because their bursts of requests would delay the renewals of short leases.
func TestOrders_ChargedOnce(t *testing.T) {
	postgres, _ := database.StartPostgreSQL(t)
	for language, prepare := range map[string]func(*testing.T) orderExample{"go": goExample, "django": djangoExample, "node": nodeExample} {
		t.Run(language, func(t *testing.T) {
			example := prepare(t)
			t.Run("Simultaneous", func(t *testing.T) { simultaneousRequests(newShop(t, example, postgres, orderIDs()...)) })
			cases := map[string]func(*shop){
				"Killed": killedDuringCall, "Paused": pausedDuringCall, "StaleStatements": staleStatements,
				"NoChargeID": noChargeID, "MissingOrder": missingOrder,
			}
			maps.Copy(cases, casesByLanguage[language])
			for name, play := range cases {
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
	s.execSQL("INSERT INTO orders VALUES ('never-requested', 1, NULL, 0), ('paid', 1, 'charge-paid', 7)")
	if listed := s.shell(env.Commands(s.T, transactionsPage, "interrupted")); listed != "4711\n" {
		s.Errorf("the page's query lists %q", listed)
	}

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
	for _, body := range []string{`{}`, `{"id": null}`, `{"id": ""}`} {
		s.Log("the service replies with", body)
		s.payments.body.Store(&body)
		s.charge("4711").expectExit(1)
	}
	s.payments.body.Store(nil)
	s.charge("4711").expectExit(0)
	s.expectPaid("4711")
}

// Otherwise, requests with arbitrary IDs could use up the limit on keys.
func missingOrder(s *shop) {
	s.charge("9999").expectExit(1)
	s.payments.expectKeys()
	if locks := s.shell("kubectl get distlocks -o jsonpath={.items[*].metadata.name}"); locks != "orders" {
		s.Errorf("the locks are %q, want only the parent", locks)
	}
}

// SIGTERM ends a wait, but a started call finishes and is recorded.
func terminatedDuringCall(s *shop) {
	s.execSQL("INSERT INTO orders (id, cents) VALUES ('4712', $1)", orderCents)
	s.charge("4712").awaitCall(1)
	terminated := s.charge("4711", "4712")
	call := terminated.awaitCall(2)
	s.awaitWaiters(1)
	fixture.Must(s, terminated.Signal(syscall.SIGTERM))
	s.awaitWaiters(0) // the replica has handled the signal
	call.reply()
	terminated.expectExit(1) // because of order 4712
	s.payments.expectKeys("4711", "4712")
	s.expectPaid("4711")
}

// A loss cancels a started call.
func revokedDuringCall(s *shop) {
	s.patchLock("orders", `{"leaseDurationSeconds": 4}`)
	revoked := s.charge("4711")
	revoked.awaitCall(1)
	s.shell("kubectl distlock revoke orders.4711")
	revoked.expectExit(1)
	if !strings.Contains(revoked.output(), "context canceled") { // as opposed to the call's own timeout
		s.Errorf("the call was not canceled:\n%s", revoked.output())
	}
}

// Neither a caller nor a waiter keeps a connection, which a restart of the database would break.
func disconnectedDuringCall(s *shop) {
	caller := s.charge("4711")
	call := caller.awaitCall(1)
	waiter := s.charge("4711")
	s.awaitWaiters(1)
	var terminated int
	const terminate = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE datname = $1 AND backend_type = 'client backend' AND pid <> pg_backend_pid()`
	fixture.Must(s, s.db.QueryRowContext(s.Context(), terminate, s.dbName).Scan(&terminated))
	s.Logf("terminated %d connections", terminated)
	call.reply()
	caller.expectExit(0)
	waiter.expectExit(0)
	s.payments.expectKeys("4711")
	s.expectPaid("4711")
}

func (s *shop) awaitWaiters(n int) {
	s.Helper()
	fixture.Until(s, fmt.Sprint(n, " requests are waiting"), func() bool { return s.countWaiters() == n })
}

// startSuccessor requests order 4711 with a lease that outlasts the test.
func (s *shop) startSuccessor() *replica {
	s.patchLock("orders", `{"leaseDurationSeconds": 120}`)
	s.shell("kubectl wait distlock orders.4711 --for=jsonpath={.spec.leaseDurationSeconds}=120 --timeout=2m")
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
