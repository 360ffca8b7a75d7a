package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// responseTime is how long the simulated controller may take to end a hold that is due.
const responseTime = 3 * time.Second

// revokedHolder is a holder of the lock a, whose hold is about to be revoked.
type revokedHolder struct {
	*scene
	// cluster has the lock at which the hold is revoked.
	cluster *cluster
	// locks are those that it must lose.
	locks string
	// claim is set unless a request plays the holder.
	claim         *v1alpha1.LockClaim
	stopsRenewing bool
}

// holderKind arranges a kind of holder, and has the fate that it must be told.
type holderKind struct {
	name    string
	fate    diagnosis.Fate
	arrange func(*revokedHolder)
}

// holderKinds has each kind of holder other than a running local Job.
var holderKinds = []holderKind{
	{name: "run", fate: diagnosis.IsToldToStop, arrange: func(r *revokedHolder) {
		r.locks = pick(r.world, "a", "a,b", "b,a")
		r.start(request{kind: program, locks: r.locks, duration: 24 * time.Hour, throughClaim: r.chance(0.5), leaseSeconds: pick[int32](r.world, 15, 60)})
	}},
	{name: "application in a session", fate: diagnosis.IsToldToStop, arrange: func(r *revokedHolder) {
		r.local.createLock("session", spec{})
		r.start(request{kind: program, locks: "a", session: "session", duration: 24 * time.Hour})
	}},
	{name: "reservation", fate: diagnosis.IsMarked, arrange: func(r *revokedHolder) {
		r.locks = pick(r.world, "a", "a,b", "b,a")
		r.reserve(func(c *v1alpha1.LockClaim) { c.Spec.HoldSeconds = new(60 + r.rand.Int32N(600)) })
	}},
	{name: "extended reservation", fate: diagnosis.IsMarked, arrange: func(r *revokedHolder) {
		r.reserve(func(c *v1alpha1.LockClaim) { c.Spec.HoldSeconds = new(int32(60)) })
		r.local.changeClaim(r.claim, func(c *v1alpha1.LockClaim) {
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, v1alpha1.HoldForAnnotation, "10m")
		})
	}},
	{name: "claim without an end time", fate: diagnosis.IsMarked, arrange: func(r *revokedHolder) {
		r.locks = pick(r.world, "a", "a,b")
		r.reserve(func(*v1alpha1.LockClaim) {})
	}},
	{name: "renewed claim", fate: diagnosis.IsMarked, arrange: func(r *revokedHolder) {
		r.reserve(func(c *v1alpha1.LockClaim) { c.Spec.RenewSeconds = new(int32(60)) })
		r.keepRenewing()
	}},
	{name: "starting pod", fate: diagnosis.IsMarked, arrange: func(r *revokedHolder) {
		r.start(request{kind: claim, locks: "a", podName: "web", duration: 3 * time.Minute})
	}},
	{name: "pause", fate: diagnosis.KeepsPausing, arrange: func(r *revokedHolder) {
		r.claim = r.local.pauseLock("a", pick(r.world, 0, 5*time.Minute))
		r.local.awaitClaimGrant(r.claim)
	}},
	{name: "deleted claim", fate: diagnosis.WasDeleted, arrange: func(r *revokedHolder) {
		r.reserve(func(*v1alpha1.LockClaim) {})
		r.local.crashControllers()
		must(r.local.delete("user", r.claim))
	}},
	{name: "partial hold of a Job", fate: diagnosis.KeepsWaiting, arrange: func(r *revokedHolder) { r.collect(job) }},
	{name: "partial hold of a claim", fate: diagnosis.KeepsWaiting, arrange: func(r *revokedHolder) { r.collect(claim) }},
	{name: "partial hold of a program", fate: diagnosis.KeepsWaiting, arrange: func(r *revokedHolder) { r.collect(program) }},
	{name: "Job of a member", fate: diagnosis.CanFail, arrange: func(r *revokedHolder) {
		r.cluster = r.hub
		r.start(request{kind: job, locks: "a", duration: time.Hour})
	}},
	{name: "claim of a member", fate: diagnosis.IsToldToStop, arrange: func(r *revokedHolder) {
		r.cluster = r.hub
		r.start(request{kind: claim, locks: "a", duration: 3 * time.Minute})
	}},
}

func newRevokedHolder(w *world, kind holderKind) *revokedHolder {
	w.logf("the holder is a %s", kind.name)
	r := &revokedHolder{scene: &scene{world: w}, cluster: w.local, locks: "a"}
	if strings.HasSuffix(kind.name, "of a member") {
		r.hubLock(spec{})
	} else {
		r.lock(spec{}, "a", "b")
	}
	kind.arrange(r)
	r.runFor(2*time.Second + r.randomDuration(20*time.Second))
	return r
}

func (r *revokedHolder) start(holder request) { r.holder = r.local.start(holder) }

func (r *revokedHolder) reserve(edit func(*v1alpha1.LockClaim)) {
	r.claim = bareClaim("reservation", r.locks)
	edit(r.claim)
	r.claim = r.local.storeClaim(r.claim)
	r.within(10*time.Second, "the claim is granted", func() bool { return lockclaim.IsGranted(latest(r.local, r.claim)) })
}

func (r *revokedHolder) keepRenewing() {
	r.after(20*time.Second, nil, func() {
		if r.stopsRenewing || latest(r.local, r.claim) == nil {
			return
		}
		r.local.changeClaim(r.claim, func(c *v1alpha1.LockClaim) {
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, v1alpha1.RenewedAnnotation, r.now.String())
		})
		r.keepRenewing()
	})
}

// collect lets a multi-lock request keep a, while it waits for b.
func (r *revokedHolder) collect(kind requestKind) {
	r.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
	r.local.start(request{kind: claim, locks: "b", duration: 3 * time.Minute})
	both := request{kind: kind, locks: "a,b", ahead: 600}
	if kind == job {
		both.backoffLimit = pick[int32](r.world, 0, 6)
	}
	r.holder = r.local.submit(both)
	r.runFor(10 * time.Second)
}

// For every other kind of holder, the forecast of a revocation names the locks that it loses. Each event that the forecast
// names ends the hold on all of them, and the hold lasts until then.
func TestRevocationForecast_EndOfHoldComesTrue(t *testing.T) {
	t.Parallel()
	reached := sets.New[diagnosis.HoldEnd]()
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		kind := holderKinds[seed%uint64(len(holderKinds))]
		simulate(t, seed, func(w *world) {
			r := newRevokedHolder(w, kind)
			reached.Insert(r.check(kind.fate))
		})
	}
	all := sets.New(
		diagnosis.AtOnce, diagnosis.OnPodsTerminated, diagnosis.OnRelease, diagnosis.OnLeaseExpiry, diagnosis.OnClaimDeletion,
		diagnosis.OnMissedRenewal, diagnosis.OnPodStarted, diagnosis.OnMemberRelease, diagnosis.OnResume, diagnosis.AtEndTime,
	)
	if missing := all.Difference(reached); len(missing) > 0 && *seeds >= 200 && !t.Failed() {
		t.Errorf("no hold has ended %q", sets.List(missing))
	}
}

// A user may be unable to read a holder's claim, such as that of a guest. The forecast then names each event that ends the hold,
// or says that the hold can end earlier. It still has a reservation's end time, which the lock stores.
func TestRevocationForecast_UnreadClaim(t *testing.T) {
	t.Parallel()
	for _, kind := range holderKinds {
		simulate(t, *firstSeed, func(w *world) {
			r := newRevokedHolder(w, kind)
			l := r.cluster.lock("a")
			hold := l.Status.Holders[0]
			if protocol.IsJob(hold.Ref) {
				return
			}
			informed := r.forecast(hold)
			unread := diagnosis.Usages{}.Of(l).ForecastRevocation(diagnosis.Revocation{Hold: hold, Locks: informed.Locks})
			namesAllEnds := sets.New(unread.Ends...).HasAll(informed.Ends...)
			admitsOthers := strings.Contains(unread.Text, "earlier") || informed.Fate == diagnosis.KeepsPausing
			lacksEndTime := informed.Fate == diagnosis.IsMarked && !unread.EndTime.Equal(informed.EndTime)
			if lacksEndTime || !namesAllEnds && !admitsOthers {
				t.Errorf("without the claim of a %s, the forecast is %q, but with it %q", kind.name, unread.Text, informed.Text)
			}
		})
	}
}

func (r *revokedHolder) forecast(hold v1alpha1.Hold) diagnosis.RevocationForecast {
	l, user := r.cluster.lock("a"), (&observer{cluster: r.cluster}).inspector()
	return user.ForecastRevocation(r.ctx, must(user.UsageWithPods(r.ctx, l)), hold, false)
}

// check revokes the hold, and lets one of the forecast's events happen. It returns that event.
func (r *revokedHolder) check(fate diagnosis.Fate) diagnosis.HoldEnd {
	hold := r.cluster.lock("a").Status.Holders[0]
	f := r.forecast(hold)
	r.logf("the forecast is: %s", f.Text)
	locks := protocol.LockNames(r.locks)
	if f.Fate != fate || !sets.New(f.Locks...).Equal(sets.New(locks...)) || !strings.Contains(f.Text, strings.Join(f.Locks, ", ")) {
		r.failf("want %q and the locks %s in: %+v", fate, r.locks, f)
	}
	if hasTime := strings.Contains(f.Text, diagnosis.TimeText(f.EndTime)); hasTime != slices.Contains(f.Ends, diagnosis.AtEndTime) {
		r.failf("the text and the end time disagree: %+v", f)
	}
	holds := func(name string) bool {
		h, _ := protocol.State{Status: r.cluster.lock(name).Status}.Hold(hold.Owner)
		return h.FencingToken == hold.FencingToken
	}
	keepsAllFor := func(d time.Duration) {
		lostOne := func() bool { return slices.ContainsFunc(locks, func(name string) bool { return !holds(name) }) }
		if r.runUntil(d, lostOne) {
			r.failf("the hold has ended early, but the forecast was: %s", f.Text)
		}
	}
	end := pick(r.world, f.Ends...)
	r.logf("the hold is to end %s", end)
	r.cluster.revoke("a")
	limit := r.bringAbout(end, f, keepsAllFor)
	r.within(limit, "the hold ends "+string(end), func() bool { return !slices.ContainsFunc(locks, holds) })
	if f.Fate == diagnosis.KeepsWaiting {
		r.local.start(request{kind: claim, locks: "a"})
		r.within(5*time.Minute, "the request gets all its locks", r.holder.started)
	}
	return end
}

// bringAbout runs until an event that ends a revoked hold, and returns how long the hold may outlast it.
func (r *revokedHolder) bringAbout(end diagnosis.HoldEnd, f diagnosis.RevocationForecast, keepsAllFor func(time.Duration)) time.Duration {
	untilEndTime := time.Until(f.EndTime) - time.Millisecond
	isStartup := r.holder != nil && r.holder.starting != nil
	switch end {
	case diagnosis.AtOnce:
		if f.Fate == diagnosis.WasDeleted {
			r.startControllers()
			return time.Minute // a replica must first become the leader
		}
	case diagnosis.OnRelease:
		r.within(r.holder.lease(), "the program stops", func() bool { return !r.holder.isRunning() })
	case diagnosis.OnLeaseExpiry:
		r.crash(r.holder.process)
		keepsAllFor(r.holder.lease() / 2)
		return 2 * r.holder.lease()
	case diagnosis.AtEndTime:
		if isStartup {
			r.neverBecomeReady()
		}
		keepsAllFor(untilEndTime)
	case diagnosis.OnClaimDeletion, diagnosis.OnResume:
		switch {
		case isStartup:
			keepsAllFor(time.Minute)
			r.neverBecomeReady()
			r.claim = r.holder.starting.claim()
		case f.EndTime.IsZero():
			keepsAllFor(time.Hour) // longer than any end time that the forecast could have missed
		default:
			keepsAllFor(untilEndTime / 2)
		}
		if r.failure == "" { // otherwise the claim can be gone
			must(r.local.delete("user", r.claim))
		}
	case diagnosis.OnMissedRenewal:
		keepsAllFor(10 * time.Minute)
		r.stopsRenewing = true
		return 2 * lockclaim.RenewalPeriod(r.claim)
	case diagnosis.OnPodStarted, diagnosis.OnMemberRelease:
		keepsAllFor(r.holder.duration - (r.now - r.holder.created))
		r.within(time.Minute, "its work ends", r.holder.ended)
	case diagnosis.OnPodsTerminated:
		r.within(time.Minute, "its pod terminates", func() bool { return !r.holder.isRunning() })
		return time.Minute
	case diagnosis.AtUnknownTime, diagnosis.OnUnknownEvent:
		r.failf("the forecast lacks a stored end time: %s", f.Text)
	}
	return responseTime
}

// neverBecomeReady stops the work of a starting pod, without a change that its kubelet would report.
func (r *revokedHolder) neverBecomeReady() {
	r.holder.starting.boots++
	r.end(r.holder.starting.work)
}

// A Job that has collected two of its three locks loses both and its queue position, whichever is revoked. A claim keeps its
// position, and loses no lock that the forecast does not name.
func TestRevocationForecast_TwoPartialHolds(t *testing.T) {
	t.Parallel()
	for _, revoked := range []string{"a", "b"} {
		forKinds(t, allKinds, func(w *world, kind requestKind) {
			w.withLocks(spec{}, "a", "b", "c")
			w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
			w.local.start(request{kind: claim, locks: "b", duration: 15 * time.Second})
			w.local.start(request{kind: claim, locks: "c", duration: 3 * time.Minute})
			all := w.local.submit(request{kind: kind, locks: "a,b,c", ahead: 600})
			w.runFor(30 * time.Second)
			next := []*request{w.local.submit(request{kind: claim, locks: "a"}), w.local.submit(request{kind: claim, locks: "b"})}
			w.runFor(5 * time.Second)

			l, user := w.local.lock(revoked), (&observer{cluster: w.local}).inspector()
			f := user.ForecastRevocation(w.ctx, must(user.UsageWithPods(w.ctx, l)), l.Status.Holders[0], false)
			w.local.revoke(revoked)
			w.runFor(20 * time.Second)
			isRequeued := kind == job && all.storedJob().Annotations[v1alpha1.QueuedAtAnnotation] != ""
			if isRequeued != strings.Contains(f.Text, "end of the queue") {
				w.failf("it is requeued: %t, but the forecast was: %s", isRequeued, f.Text)
			}
			for _, r := range next {
				isDefinite := slices.Contains(f.Locks, r.locks)
				isPossible := strings.Contains(f.Text, "collected: "+r.locks)
				isSurprise := r.started() && !isDefinite && !isPossible
				if isSurprise || kind == job && (!r.started() || !isDefinite) {
					w.failf("%s has passed on: %t, but the forecast was: %s", r.locks, r.started(), f.Text)
				}
			}
		})
	}
}
