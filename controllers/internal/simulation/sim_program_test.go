package simulation

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const pollInterval = time.Second

func (r *request) lease() time.Duration {
	return time.Duration(cmp.Or(r.leaseSeconds, v1alpha1.DefaultLeaseSeconds)) * time.Second
}

// attempt is a program's attempt to acquire its locks. It follows the steps of package lock, but
// polls instead of watching, and leaves the expiry of other holds to the controller.
type attempt struct {
	*request
	api   *connection
	claim *v1alpha1.LockClaim // stored only once the program has to queue
	owner string
	token int64
	slots []string
	done  bool // the lock remembers the work

	claimRenewals int
}

func (r *request) runProgram() {
	w := r.cluster.world
	for n := 0; !r.ended(); n++ {
		a := &attempt{request: r, api: &connection{cluster: r.cluster, process: r.process}, claim: r.asClaim(), owner: fmt.Sprintf("%s-%d", r.name, n)}
		a.claim.Name, a.claim.Spec.Client, a.claim.Spec.LeaseDurationSeconds = a.owner, r.name, new(int32(r.lease()/time.Second))
		if r.once != "" {
			a.claim.Spec.Once, a.claim.Spec.Mode = "", new(v1alpha1.Exclusive)
		}
		outcome := ""
		if a.acquire() && !a.done {
			outcome = a.work()
		}
		if a.done {
			outcome = v1alpha1.ReasonAlreadyDone
		}
		a.release(outcome == succeeded)
		w.finish(r, outcome)
	}
}

// change applies a transition to a lock, retrying until the outcome is known.
func (a *attempt) change(name string, transition func(protocol.State) (protocol.State, error)) (protocol.State, error) {
	for w := a.cluster.world; ; w.sleep(w.randomDuration(20 * time.Millisecond)) {
		l := &v1alpha1.DistLock{}
		if err := a.api.Get(w.ctx, lockKey(name), l); apierrors.IsNotFound(err) {
			return protocol.State{}, err
		} else if err != nil {
			continue
		}
		before := must(protocol.StateOf(l))
		before.Limits = w.limits
		next, err := transition(before)
		if l.Status = next.Status; err != nil || !next.Differs(before) || a.api.Status().Update(w.ctx, l) == nil {
			return next, err
		}
	}
}

// acquire reports whether the program was granted its locks.
func (a *attempt) acquire() bool {
	for w, first := a.cluster.world, true; ; w.sleep(pollInterval) {
		triesDirectly := !protocol.IsMultiLock(a.locks) && (!first || !a.usesClaim())
		first = false
		if triesDirectly && a.try() || a.done {
			return true
		}
		if a.claim.UID == "" {
			_ = a.api.Create(w.ctx, a.claim) // the read below determines the outcome
		}
		if err := a.api.Get(w.ctx, client.ObjectKeyFromObject(a.claim), a.claim); apierrors.IsNotFound(err) {
			return false
		}
		if a.claim.UID != "" {
			a.owner = protocol.ClaimOwner(a.claim.UID)
		}
		if a.token = a.claim.Status.FencingToken; a.token != 0 {
			return true
		}
		a.renewClaim()
	}
}

// renewClaim keeps the claim of a waiting program from expiring. Programs that wait for less time are like clients that
// never renew their claims.
func (a *attempt) renewClaim() {
	w := a.cluster.world
	count := int((w.now - a.created) / (lockclaim.UnconfirmedPeriod / 3))
	if a.claim.UID == "" || count == a.claimRenewals {
		return
	}
	renewed := clone(a.claim)
	renewed.Annotations = labels.Merge(renewed.Annotations, lockclaim.Renewal(count))
	if a.api.Update(w.ctx, renewed) == nil {
		a.claimRenewals = count
	}
}

func (a *attempt) try() bool {
	s, _ := a.change(a.locks, func(s protocol.State) (protocol.State, error) {
		if a.done = s.HasDone(a.once); a.done {
			return s, nil
		}
		s, checked := a.inheritToken(s)
		if !checked {
			return s, nil
		}
		waiter := protocol.ClaimWaiter(s.Spec, a.claim)
		if a.claim.UID == "" {
			waiter.Owner, waiter.Ref = a.owner, nil
		}
		if next, err := s.Acquire(waiter, time.Now()); err == nil {
			return next, nil
		}
		return s.HandOver(time.Now()), nil
	})
	h, holds := s.Hold(a.owner)
	a.token = h.FencingToken
	return holds
}

// inheritToken raises an unused key to its parent's token. It returns false if the parent cannot be read.
func (a *attempt) inheritToken(s protocol.State) (_ protocol.State, checked bool) {
	name := protocol.ParentOf(a.locks)
	if s.Status.FencingToken != 0 || s.Spec.Hub != nil || name == "" {
		return s, true
	}
	parent := &v1alpha1.DistLock{}
	err := a.api.Get(a.cluster.world.ctx, lockKey(name), parent)
	return s.InheritToken(parent.Status.FencingToken), client.IgnoreNotFound(err) == nil
}

// renew returns until when the program may work, or zero if a hold was lost or revoked.
func (a *attempt) renew() time.Duration {
	sent := a.cluster.world.now
	a.slots = nil
	for _, name := range protocol.LockNames(a.locks) {
		s, err := a.change(name, func(s protocol.State) (protocol.State, error) { return s.Renew(a.owner, a.token, time.Now()) })
		if err != nil {
			return 0
		}
		a.slots = append(a.slots, protocol.SlotsOf(s.Status, a.owner))
	}
	return sent + a.lease() - protocol.Margin(a.lease())
}

// work returns the outcome, or "" if the hold ended before the work began.
func (a *attempt) work() string {
	w, validUntil := a.cluster.world, a.renew()
	if validUntil <= w.now {
		return ""
	}
	work := w.begin(a.request, a.token, strings.Join(a.slots, ","))
	for finish := w.now + a.duration; w.now < min(work.until, validUntil); validUntil = a.renew() {
		work.until = validUntil
		w.sleep(min(finish-w.now, a.lease()/3))
		if w.now >= finish && w.now < work.until {
			w.end(work)
			return succeeded
		}
	}
	w.end(work)
	return aborted
}

// usesClaim reports whether the program leaves its grant and release to the controller for a moment.
func (a *attempt) usesClaim() bool {
	return a.throughClaim && a.once == "" && !protocol.IsMultiLock(a.locks)
}

// sendStatement names the token in the claim, and gives the controller time to release the hold.
func (a *attempt) sendStatement() {
	w := a.cluster.world
	for range 3 {
		if a.api.Get(w.ctx, client.ObjectKeyFromObject(a.claim), a.claim) != nil {
			return
		}
		metav1.SetMetaDataAnnotation(&a.claim.ObjectMeta, v1alpha1.ReleasedTokenAnnotation, fmt.Sprint(a.token))
		if a.api.Update(w.ctx, a.claim) == nil {
			w.sleep(pollInterval)
			return
		}
	}
}

func (a *attempt) release(success bool) {
	if a.usesClaim() && a.token != 0 {
		a.sendStatement()
	}
	for _, name := range protocol.LockNames(a.locks) {
		s, _ := a.change(name, func(s protocol.State) (protocol.State, error) {
			next, err := s.Release(a.owner, a.token, 0, time.Now())
			if err == nil && success {
				next = next.Remember(a.once)
			}
			return next, err
		})
		if success && s.HasDone(a.once) {
			a.runs[0].succeeded = true
		}
	}
	a.deleteClaim()
}

func (a *attempt) deleteClaim() {
	for w := a.cluster.world; client.IgnoreNotFound(a.api.Delete(w.ctx, a.claim)) != nil; {
		w.sleep(pollInterval)
	}
}

// runInSession binds a hold to a session, and then renews only the session. Like package lock, it counts a heartbeat only
// once it has seen every earlier revocation.
func (r *request) runInSession() {
	w := r.cluster.world
	newAttempt := func(of *request) *attempt {
		a := &attempt{request: of, api: &connection{cluster: r.cluster, process: r.process}, claim: of.asClaim(), owner: r.name + "-0"}
		a.claim.Name, a.claim.Spec.Client, a.claim.Spec.LeaseDurationSeconds = a.owner, r.name, new(int32(r.lease()/time.Second))
		return a
	}
	ofSession := *r
	ofSession.locks = r.session
	heartbeat, hold := newAttempt(&ofSession), newAttempt(r)
	finish := func(outcome string) {
		hold.release(false)
		heartbeat.release(false)
		w.finish(r, outcome)
	}
	if !hold.acquire() {
		finish(aborted)
		return
	}
	if hold.claim.UID != "" {
		hold.deleteClaim() // it would request the lock again once the hold refers to the session
	}
	if !heartbeat.try() {
		w.failf("the session of %s is not free", r.name)
		return
	}
	bound, err := hold.change(r.locks, func(s protocol.State) (protocol.State, error) {
		return s.BindToSession(hold.owner, hold.token, protocol.SessionRef(r.cluster.lock(r.session)), time.Now())
	})
	if err != nil { // it was revoked at once
		finish(aborted)
		return
	}
	renew := func() time.Duration {
		validUntil := heartbeat.renew()
		if h, holds := must(protocol.StateOf(r.cluster.lock(r.locks))).Hold(hold.owner); !holds || h.RevokeTime != nil {
			return 0
		}
		return validUntil
	}
	outcome, validUntil := aborted, renew()
	if validUntil <= w.now {
		finish(aborted)
		return
	}
	work := w.begin(r, hold.token, protocol.SlotsOf(bound.Status, hold.owner))
	for end := w.now + r.duration; w.now < min(work.until, validUntil); validUntil = renew() {
		work.until = validUntil
		w.sleep(min(end-w.now, r.lease()/3))
		if w.now >= end && w.now < work.until {
			outcome = succeeded
			break
		}
	}
	w.end(work)
	finish(outcome)
}
