package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// grantWithClockAhead makes the first hold of the lock a look as if a client whose clock is ahead had granted it.
func (c *cluster) grantWithClockAhead(ahead time.Duration) {
	c.editStatus("a", func(s protocol.State) protocol.State {
		s.Status.Holders[0].AcquireTime.Time = s.Status.Holders[0].AcquireTime.Add(ahead)
		return s
	})
}

// awaitRevocation returns the first hold of a lock once it is revoked.
func (c *cluster) awaitRevocation(lock string) (h v1alpha1.Hold) {
	c.world.within(3*time.Minute, "the hold is revoked", func() bool {
		if holds := c.lock(lock).Status.Holders; len(holds) > 0 {
			h = holds[0]
		}
		return h.RevokeTime != nil
	})
	return h
}

func (c *cluster) wantRevocations(lock, label string) {
	counters := c.scrape()
	prefix := fmt.Sprintf(`distlock_revocations_total{lock=%q,namespace=%q`, lock, lockNamespace)
	if n, total := counters.sum(fmt.Sprintf("%s,reason=%q", prefix, label)), counters.sum(prefix); n != 1 || total != 1 {
		c.world.failf("%d of %d revocations of %s have the reason %s, want 1 of 1", n, total, lock, label)
	}
}

// The write that revokes a hold stores why, and the counter has the label for that reason.
func TestRevokeReason_IsStored(t *testing.T) {
	t.Parallel()
	working := request{kind: job, locks: "a", duration: 5 * time.Minute}
	limit := spec{MaxHoldSeconds: new(int32(30))}
	yieldTo := func(w *world) {
		w.local.submit(request{kind: job, locks: "a", obstacle: badImage, cronJob: w.local.createCronJob("cron", "a")})
		w.runFor(2 * time.Second)
		w.local.submit(request{kind: claim, locks: "a", duration: time.Hour})
	}
	for want, c := range map[v1alpha1.RevokeReason]struct {
		label   string
		arrange func(w *world)
	}{
		v1alpha1.RevokedByAdministrator: {label: "admin", arrange: func(w *world) {
			w.withLocks(limit, "a")
			w.local.start(working)
			w.runFor(28 * time.Second) // an estimate would blame the limit
			w.local.revoke("a")
		}},
		v1alpha1.RevokedAtMaxHold: {label: "maxHold", arrange: func(w *world) {
			w.withLocks(limit, "a")
			w.local.start(working)
			w.local.grantWithClockAhead(5 * time.Second)
		}},
		v1alpha1.RevokedAtHubMaxHold: {label: "maxHold", arrange: func(w *world) {
			w.withHubLock(spec{})
			w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = limit.MaxHoldSeconds })
			w.local.start(working)
		}},
		v1alpha1.RevokedForHub: {label: "admin", arrange: func(w *world) {
			w.withHubLock(spec{})
			w.local.start(working)
			w.hub.revoke("a")
		}},
		v1alpha1.RevokedForYield: {label: "notStarted", arrange: func(w *world) {
			w.withLocks(withStartTimeout(10), "a")
			yieldTo(w)
		}},
		v1alpha1.RevokedForYieldAtMaxHold: {label: "notStarted", arrange: func(w *world) {
			w.withLocks(limit, "a")
			yieldTo(w)
		}},
		v1alpha1.RevokedForJob: {label: "job", arrange: func(w *world) {
			w.withLocks(spec{}, "a")
			w.local.start(working).holdBack()
		}},
		v1alpha1.RevokedWithOtherLock: {label: "admin", arrange: func(w *world) {
			w.withLocks(spec{}, "a", "b")
			w.local.start(request{kind: job, locks: "a,b", duration: 5 * time.Minute, jobShape: withRetry})
			w.local.revoke("b")
		}},
	} {
		t.Run(string(want), func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				c.arrange(w)
				if got := w.local.awaitRevocation("a").RevokeReason; got != want {
					w.failf("the reason is %q", got)
				}
				w.runFor(20 * time.Second)
				w.local.wantRevocations("a", c.label)
			})
		})
	}
}

// A hub's maxHoldPolicy Fail fails the Job even if the hold's times come from different clocks.
func TestRevokeReason_HubLimitWithClockSkew(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds, s.MaxHoldPolicy = new(int32(60)), v1alpha1.MaxHoldFail })
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute, jobShape: withRetry})
		w.hub.grantWithClockAhead(5 * time.Second)
		w.within(2*time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
	})
}

// A limit that is removed between the revocation and the Job's stop remains its reason, and the Job then runs to its end.
func TestRevokeReason_LimitIsRemoved(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.events = make(chan string, 1000)
		w.withLocks(spec{MaxHoldSeconds: new(int32(10)), MaxHoldPolicy: requeue}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Minute})
		w.local.awaitRevocation("a")
		w.local.crashControllers()
		w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = nil })
		w.startControllers()
		w.within(time.Minute, "the Job restarts", func() bool { return len(holder.runs) == 2 })
		if limit := workload.ExceededMaxHold(holder.storedJob()); limit != 0 {
			w.failf("the Job is marked with the limit %d", limit)
		}
		isExplained := false
		for len(w.events) > 0 && !isExplained {
			isExplained = strings.Contains(<-w.events, "it had reached spec.maxHoldSeconds")
		}
		if !isExplained {
			w.failf("no event names the limit")
		}
		w.within(2*time.Minute, "the Job succeeds", func() bool { return holder.outcome == succeeded })
	})
}

// A hub still tells its member that a limit was reached if that limit has been removed since.
func TestRevokeReason_HubLimitIsRemoved(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(10)) })
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute, jobShape: withRetry})
		w.hub.awaitRevocation("a")
		w.hub.crashControllers()
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = nil })
		w.startControllers()
		w.within(2*time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
	})
}

// A hold that was revoked with a patch has no reason. It counts as an administrator's, and no write adds that estimate.
func TestRevokeReason_EstimateIsNotStored(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.local.editStatus("a", func(s protocol.State) protocol.State {
			s = must(s.Revoke(s.Status.Holders[0].Owner, time.Now()))
			s.Status.Holders[0].RevokeReason = ""
			return s
		})
		w.local.submit(request{kind: job, locks: "a"})
		w.local.revoke("a")
		w.within(time.Minute, "the Job fails", holder.ended)
		w.local.wantRevocations("a", "admin")
		for _, v := range w.local.history {
			if l, isLock := v.Object.(*v1alpha1.DistLock); isLock && len(l.Status.Holders) > 0 && l.Status.Holders[0].RevokeReason != "" {
				w.failf("version %s stores a reason", l.ResourceVersion)
			}
		}
	})
}

// The history and the counter of each lock of a multi-lock request show its revocation, even if the other hold is only released.
func TestRevokeReason_OtherLocksOfRequest(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.local.createLock("b", spec{MaxHoldSeconds: new(int32(10))})
		histories := w.withActingFollower(spec{})
		w.local.start(request{kind: kind, locks: "a,b", duration: time.Minute})
		w.runFor(3 * time.Minute)
		w.local.wantRevocations("a", "maxHold")
		if turns := w.storedHistory(histories).Turns; len(turns) != 1 || turns[0].State != string(protocol.Revoked) {
			w.failf("the history has %+v", turns)
		}
	})
}

// If one partial hold is revoked, only a Job also loses its others. Those that another request keeps do not count as revoked.
func TestRevokeReason_OtherPartialHolds(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.local.createLock("b", spec{})
		w.local.createLock("c", spec{})
		histories := w.withActingFollower(spec{})
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "b", duration: 15 * time.Second})
		w.local.start(request{kind: claim, locks: "c", duration: 3 * time.Minute})
		w.local.submit(request{kind: kind, locks: "a,b,c", ahead: 600})
		w.runFor(30 * time.Second)
		w.local.revoke("b")
		w.runFor(7 * time.Minute)
		turns := w.storedHistory(histories).Turns
		isRevoked := slices.ContainsFunc(turns, func(turn v1alpha1.PastTurn) bool { return turn.State == string(protocol.Revoked) })
		if isRevoked != (kind == job) {
			w.failf("the history has %+v", turns)
		}
	})
}
