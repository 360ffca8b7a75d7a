//go:build !distlock_noelection

package locktest_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// campaign runs an elector with client-go's usual timing, and delivers the context of its term.
func campaign(t *testing.T, c *lock.Client) <-chan context.Context {
	candidate, err := c.ElectionLock("a", "candidate") //nolint:staticcheck // the deprecated type must keep working
	fixture.Must(t, err)
	terms := make(chan context.Context, 1)
	go leaderelection.RunOrDie(logr.NewContext(t.Context(), logr.Discard()), leaderelection.LeaderElectionConfig{
		Lock: candidate, LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(ctx context.Context) { terms <- ctx }, OnStoppedLeading: func() {}},
	})
	return terms
}

// A candidate whose writes take more than a tenth of the lease leads, and after a partition it stops
// before its successor starts.
func TestElectionLock_SlowCandidate(t *testing.T) {
	for _, latency := range []time.Duration{1600 * time.Millisecond, 4 * time.Second} {
		simulate(t, latency.String(), func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			w.delay(latency)
			terms := campaign(t, c)
			advance(2 * time.Minute)
			if len(terms) == 0 {
				t.Fatalf("there is no leader; the lock is held: %v", s.Held("a"))
			}
			term, successor := <-terms, campaign(t, s.Client())
			advance(time.Minute)
			if term.Err() != nil || len(successor) > 0 {
				t.Fatal("the slow leader was replaced")
			}
			w.fail(outages["silent"])
			<-successor
			if term.Err() == nil {
				t.Error("there are two leaders")
			}
		})
	}
}

// The first campaign for an unused key succeeds with a token above the parent's, even if the candidate may not read the parent.
func TestElectionLock_UnusedKey(t *testing.T) {
	for name, connect := range map[string]func(*testing.T, *locktest.Server) *lock.Client{
		"without the controller": func(_ *testing.T, s *locktest.Server) *lock.Client {
			s.StopController()
			return s.Client()
		},
		"without the parent": func(t *testing.T, s *locktest.Server) *lock.Client {
			return clientWithoutParent(t, s, respond(http.StatusForbidden, 0))
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			createLateKey(t, s)
			candidate, err := connect(t, s).ElectionLock("a.1", "candidate") //nolint:staticcheck // the deprecated type must keep working
			fixture.Must(t, err)
			fixture.Must(t, candidate.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: candidate.Identity(), LeaseDurationSeconds: 15}))
			holders := s.Status("a.1").Holders
			if len(holders) != 1 || holders[0].Owner != candidate.Identity() || candidate.Token() <= savedToken {
				t.Errorf("the candidate has the token %d, and the holders are %v", candidate.Token(), holders)
			}
		})
	}
}

// leader is a candidate whose elector believes that it leads.
type leader struct {
	resourcelock.Interface
	*wire
}

func newLeader(t *testing.T, s *locktest.Server) leader {
	t.Helper()
	c, w := wiredClient(t, s)
	candidate, err := c.ElectionLock("a", "candidate") //nolint:staticcheck // the deprecated type must keep working
	fixture.Must(t, err)
	l := leader{Interface: candidate, wire: w}
	fixture.Must(t, l.acquireOrRenew(t.Context()))
	l.RecordEvent("became leader")
	return l
}

func (l leader) acquireOrRenew(ctx context.Context) error {
	if _, _, err := l.Get(ctx); err != nil {
		return err
	}
	return l.Update(ctx, resourcelock.LeaderElectionRecord{HolderIdentity: l.Identity(), LeaseDurationSeconds: 15})
}

// The elector knows nothing of the lease, so its candidate decides when the lock may be released or acquired again.
func TestElectionLock_EndOfTerm(t *testing.T) {
	simulate(t, "a healthy leader frees the lock", func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, newLeader(t, s).Update(t.Context(), resourcelock.LeaderElectionRecord{}))
		fixture.Must(t, s.Client().TryDo(t.Context(), "a", nothing))
	})
	simulate(t, "after a late renewal, the leader might still be working", func(t *testing.T, s *locktest.Server) {
		l := newLeader(t, s)
		l.failInTurn(http.MethodPut, servedSlowly(s, 3*time.Second))
		if l.acquireOrRenew(t.Context()) == nil {
			t.Error("the late renewal has succeeded")
		}
		_ = l.Update(t.Context(), resourcelock.LeaderElectionRecord{}) // the elector only logs an error
		wantIs(t, s.Client().TryDo(t.Context(), "a", nothing), lock.ErrHeld)
	})
	simulate(t, "a lost lock needs a new term", func(t *testing.T, s *locktest.Server) {
		l := newLeader(t, s)
		advance(time.Minute)
		wantIs(t, l.acquireOrRenew(t.Context()), lock.ErrLost)
		l.RecordEvent("stopped leading")
		fixture.Must(t, l.acquireOrRenew(t.Context()))
	})
}
