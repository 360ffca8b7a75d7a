package simulation

// This file compares the waits in the history and in the metrics with those that the stored objects have shown.

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// watchLag is more than the watches of a healthy replica lag behind the API server.
const watchLag = 200 * time.Millisecond

// waiter is a Job or claim.
type waiter struct {
	locks    []string
	since    time.Duration // when it joined the queue
	changed  time.Duration // when it last joined or left, by its user's action
	isAbsent bool          // held back or deleted
	isMarked bool
	acquired bool // it has got all its locks
}

// grant is the beginning of a hold.
type grant struct {
	*waiter
	lock, holder string
	token        int64
	at, waited   time.Duration
	endsWait     bool // the request has all its locks, and was waiting for them
	isRaced      bool // the request joined or left at about that time, so a replica may see either first
}

// waitLog records the grants of one cluster.
type waitLog struct {
	cluster *cluster
	waiters map[types.UID]*waiter
	holds   map[string][]v1alpha1.Hold // by lock
	grants  []*grant

	recordedFrom time.Duration // when the history began
}

func (c *cluster) logWaits() {
	c.waits = &waitLog{cluster: c, waiters: map[types.UID]*waiter{}, holds: map[string][]v1alpha1.Hold{}}
}

func (l *waitLog) observe(ch change) {
	now := l.cluster.world.now
	r := l.waiters[ch.object.GetUID()]
	switch o := ch.object.(type) {
	case *v1alpha1.DistLock:
		l.observeLock(o)
	case *v1alpha1.LockClaim:
		if r == nil {
			r = l.add(o.UID, o.Spec.LockName, now-lockclaim.Waited(o))
		}
		l.setAbsent(r, ch.deleted)
	case *batchv1.Job:
		if r == nil {
			r = l.add(o.UID, o.Annotations[v1alpha1.LockAnnotation], now)
		}
		mark, isMarked := o.Annotations[v1alpha1.RejectedAnnotation]
		if r.isMarked {
			r.since, r.acquired = now, false
		}
		r.isMarked = isMarked
		l.setAbsent(r, ch.deleted || mark != "")
	}
}

func (l *waitLog) add(uid types.UID, locks string, since time.Duration) *waiter {
	l.waiters[uid] = &waiter{locks: protocol.LockNames(strings.TrimPrefix(locks, lockNamespace+"/")), since: since}
	return l.waiters[uid]
}

func (l *waitLog) setAbsent(r *waiter, isAbsent bool) {
	if r.isAbsent == isAbsent {
		return
	}
	r.isAbsent, r.changed = isAbsent, l.cluster.world.now
	for _, g := range l.grants {
		g.isRaced = g.isRaced || g.waiter == r && r.changed-g.at < watchLag
	}
}

func (l *waitLog) has(lock string, h v1alpha1.Hold) bool {
	return slices.ContainsFunc(l.holds[lock], func(other v1alpha1.Hold) bool { return other.Owner == h.Owner && other.FencingToken == h.FencingToken })
}

func (l *waitLog) observeLock(lock *v1alpha1.DistLock) {
	now, before := l.cluster.world.now, l.holds[lock.Name]
	holds := slices.DeleteFunc(slices.Clone(lock.Status.Holders), func(h v1alpha1.Hold) bool { return h.Ref == nil || l.waiters[h.Ref.UID] == nil })
	begun := slices.DeleteFunc(slices.Clone(holds), func(h v1alpha1.Hold) bool { return l.has(lock.Name, h) })
	l.holds[lock.Name] = holds
	for _, h := range before {
		r := l.waiters[h.Ref.UID]
		isRequeued := len(r.locks) == 1 || h.RevokeTime != nil // a multi-lock request also loses holds while it waits
		if !l.has(lock.Name, h) && isRequeued {
			r.since, r.acquired = now, false
		}
	}
	for _, h := range begun {
		r := l.waiters[h.Ref.UID]
		hasAll := !slices.ContainsFunc(r.locks, func(name string) bool { return !l.has(name, h) })
		g := &grant{waiter: r, lock: lock.Name, holder: attribution.HistoryNameOf(h.Owner, h.Ref), token: h.FencingToken, at: now, waited: now - r.since}
		g.endsWait, g.isRaced = hasAll && !r.isAbsent && !r.acquired, r.changed > 0 && now-r.changed < watchLag
		r.acquired = r.acquired || hasAll
		if r.isAbsent && !g.isRaced {
			g.waited = 0
		}
		l.grants = append(l.grants, g)
	}
}

// checkHistory compares the recorded wait of each hold. The history has whole seconds.
func (l *waitLog) checkHistory(histories *sharedStore) {
	w := l.cluster.world
	for _, g := range l.grants {
		h := &v1alpha1.LockHistory{}
		_ = (&sharedClient{sharedStore: histories}).Get(w.ctx, lockKey(g.lock), h) // an uncontended key has none
		i := slices.IndexFunc(h.Turns, func(t v1alpha1.PastTurn) bool { return t.Holder == g.holder && t.FencingToken == g.token })
		isSummedUp := slices.ContainsFunc(h.Turns, func(t v1alpha1.PastTurn) bool { return t.State == v1alpha1.TurnsSummedUp })
		var recorded time.Duration
		if i >= 0 && h.Turns[i].WaitingSince != nil {
			recorded = h.Turns[i].HeldSince.Sub(h.Turns[i].WaitingSince.Time)
		}
		if g.at >= l.recordedFrom && !g.isRaced && (i >= 0 || !isSummedUp) && (recorded-g.waited).Abs() > time.Second+watchLag {
			w.failf("history: %s waited %s for token %d of %s, but %s is recorded", g.holder, g.waited, g.token, g.lock, recorded)
		}
	}
}

// checkMetric compares the count and the sum of distlock_wait_seconds.
func (l *waitLog) checkMetric() {
	var certain, possible uint64
	var least, most time.Duration
	for _, g := range l.grants {
		if g.endsWait && !g.isRaced {
			certain, least = certain+1, least+g.waited-watchLag
		}
		if g.endsWait || g.isRaced {
			possible, most = possible+1, most+g.waited+watchLag
		}
	}
	if count, sum := l.cluster.waitHistogram(); count < certain || count > possible || sum < least || sum > most {
		l.cluster.world.failf("metrics: %d to %d waits took %s to %s, but the histogram has %d with %s", certain, possible, least, most, count, sum)
	}
}

func (c *cluster) waitHistogram() (count uint64, sum time.Duration) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.liveReplicas()[0].options.Metrics)
	for _, family := range must(registry.Gather()) {
		for _, m := range family.GetMetric() {
			if family.GetName() == "distlock_wait_seconds" {
				count += m.GetHistogram().GetSampleCount()
				sum += time.Duration(m.GetHistogram().GetSampleSum() * float64(time.Second))
			}
		}
	}
	return count, sum
}

// faultFeatures are those under which a replica can see a change late, or never.
var faultFeatures = []string{"slow-writes", "delay", "late-write", "rival", "loss", "pause", "crash", "outage", "partition", "recreate"}

// Without faults, the history and the metrics tell how long each request has really waited.
func TestRandomSchedules_WaitsAreTold(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = g.enabled.Clone().Delete(faultFeatures...).Insert("hold-back")
		histories := &sharedStore{objects: store{}}
		w.local.logWaits()
		g.run(func() {
			w.followerDelay = 300 * time.Millisecond // or a follower can grant a lock before the leader has seen the request
			w.local.recordHistory(histories)
			w.local.waits.recordedFrom = w.now
		})
		w.local.waits.checkHistory(histories)
		w.local.waits.checkMetric()
	})
}

// A leader that sees a Job's grant before its resume does not take the time for which it was held back for a wait.
func TestWaits_GrantSeenBeforeResume(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		postponed := w.local.submit(request{kind: job, locks: "a", suspended: true})
		w.runFor(time.Hour)
		w.local.replicas[0].informers["Job"].busyUntil = w.now + 10*time.Second
		postponed.resume()
		w.within(time.Minute, "the Job ends", postponed.ended)
		if _, sum := w.local.waitHistogram(); sum > time.Minute {
			w.failf("the Job has waited for %s", sum)
		}
	})
}
