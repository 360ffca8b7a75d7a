package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/view"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// This file acquires one lock. single.obtain has the steps: try a direct write, wait in the client if that is cheaper, and
// otherwise create a claim and wait in the lock's queue. The rest of the file is what await calls during that last step.
//
// A queued request both watches and polls. The watch normally delivers the grant. A poll finds a grant that the watch has
// missed, and stores an expiry or a handover if the controller does not (rule: progress). It also proves that the hold did
// not exist yet. The lease is counted from the last such proof, so without polls, a grant after a long wait would need a
// renewal before the caller could use it.

const (
	// positionDelay is how long the controller needs to add a claim to the stored queue.
	positionDelay = 300 * time.Millisecond
	// maxReportInterval bounds the polling interval of a request with OnWait.
	maxReportInterval = 15 * time.Second
)

// One acquires a lock. If a grant is lost before the client observes it, the request queues again.
func One(ctx context.Context, b *backend.Backend, name string, o Options, p *Progress) (*lease.Lease, error) {
	timeout := o.Wait
	if o.NoWait { // Wait then limits only the creation of a per-key lock
		timeout = 0
	}
	ctx, done, err := b.Begin(ctx, timeout)
	if err != nil {
		return nil, err
	}
	defer done()
	for {
		s := newSingle(b, name, o, p)
		leases, err := s.request.run(ctx, s.obtain)
		if err == nil {
			return leases[0], nil
		}
		if err := s.request.finalError(ctx, err); err != nil {
			return nil, err
		}
		o = o.After(err)
	}
}

// Requeue joins the queue of a lock that the client might still hold, calls queued, and waits. It
// returns ErrLost if the caller should fall back to One.
func Requeue(ctx context.Context, b *backend.Backend, name string, o Options, p *Progress, queued func()) (*lease.Lease, error) {
	s := newSingle(b, name, o, p)
	s.seen = s.view.Latest()
	if s.seen == nil {
		return nil, lockerr.ErrLost
	}
	s.onQueued = queued
	leases, err := s.request.run(ctx, func(ctx context.Context) outcome { return s.waitInQueue(ctx, time.Now()) })
	if err != nil {
		return nil, err
	}
	return leases[0], nil
}

// single is the waiter for one lock.
type single struct {
	*target
	onQueued    func()
	creation    *creation // non-nil from when a per-key lock is found missing until it has a holder
	skipResync  bool      // the first resync needs no read, because an earlier waiter of this client polls
	polls       int
	pollAt      time.Duration
	disruptions int64 // the client's count when the claim was last known to exist
}

func newSingle(b *backend.Backend, name string, o Options, p *Progress) *single {
	return &single{target: newRequest(b, o, p, name).targets[0], onQueued: func() {}}
}

// obtain has the steps of a request, in order. Each returns a final outcome, or lets the request proceed.
func (s *single) obtain(ctx context.Context) outcome {
	r := s.request
	defer s.endCreation(false)
	s.awaitRefill(ctx)
	first := s.tryOnce(ctx)
	if r.isFinal(first) {
		return first
	}
	r.reportIfQueued(first)
	if r.options.NoWait {
		return s.awaitNewKey(ctx)
	}
	began := time.Now()
	if o := r.waitOutside(ctx, s.pollOutside); !o.canWait() {
		return o
	}
	if o := s.standBy(ctx); !o.canWait() {
		return o
	}
	return s.waitInQueue(ctx, began)
}

func (s *single) pollOutside(ctx context.Context, after clock.Instant) outcome {
	var watched *v1alpha1.DistLock
	if s.prefersClaim(s.seen) { // a lock with many holders is expensive to read, so a version from the watch is enough
		watched = s.view.Confirmed(max(s.now().Observed(after), s.view.MinPollInterval()))
	}
	o, waits := s.waitOn(ctx, watched)
	if !waits {
		o = s.tryLive(ctx, after)
	}
	if r := s.request; r.options.OnWait != nil && o.canWait() {
		(*r.options.OnWait)(s.seen, r.owner)
	}
	return s.trackCreation(ctx, o)
}

// waitInQueue creates a claim, as of the time at which the request began to wait, and waits for its grant.
func (s *single) waitInQueue(ctx context.Context, began time.Time) outcome {
	r := s.request
	defer s.explainCreation(ctx, began)
	if err := s.awaitCreationPass(ctx); err != nil {
		return outcomeOf(err)
	}
	r.beginWait(began)
	s.skipResync = s.skipResync && time.Since(began) < maxContentionAge
	s.disruptions = r.backend.Watches.Disruptions()
	if s.creation == nil && !s.controllerDeadline.IsZero() {
		return s.claimFreePermits(ctx)
	}
	if err := r.enqueue(ctx, s.seen.Spec); err != nil {
		return outcomeOf(err)
	}
	if s.creation != nil {
		s.creation.pass.Queued()
	}
	return await(ctx, r, s)
}

// claimFreePermits creates and awaits a claim that the request only prefers to a direct write. If the claim does not work,
// for example because a quota limits claims, the request fails with ErrLost, so that the next one writes directly.
func (s *single) claimFreePermits(ctx context.Context) outcome {
	r := s.request
	creating, cancel := context.WithTimeout(ctx, retry.RequestTimeout/2)
	defer cancel()
	err := r.enqueue(creating, s.seen.Spec)
	if err == nil {
		took := s.now().Observed(s.leaseStart)
		s.controllerDeadline = time.Now().Add(s.view.ControllerWait(ctx, r.options.leaseOn(s.seen.Spec), took))
		o := await(ctx, r, s)
		if !retry.Rejected(o.err) {
			return o
		}
		err = o.err
	}
	isOutage := errors.Is(err, lockerr.ErrUnavailable) && !retry.Rejected(err)
	if ctx.Err() != nil || isOutage {
		return outcomeOf(err)
	}
	s.view.AvoidClaims()
	return outcomeOf(fmt.Errorf("%w: %w", lockerr.ErrLost, err))
}

// wantsWatch is false for a new key if a namespace-wide watch would first deliver every key.
func (s *single) wantsWatch() bool { return s.creation == nil || !s.request.backend.Watches.Full() }

func (s *single) subscribe(ctx context.Context) (*watches.Subscription, error) {
	if !s.wantsWatch() {
		return nil, nil
	}
	w := s.request.waiter(s.seen.Spec)
	if s.request.options.NoWait { // like a Shared waiter, it must see the grants to others
		w.Mode = v1alpha1.Shared
	}
	return s.request.backend.Watches.Subscribe(ctx, s.view.Name, w)
}

func (s *single) resync(ctx context.Context) outcome {
	defer s.onQueued()
	o := outcome{state: pending}
	seesEveryVersion := s.isBusy(s.seen)
	viewIsCurrent := (s.skipResync || seesEveryVersion) && s.request.sub.Complete()
	skip := viewIsCurrent || s.creation != nil // a key that was just requested does not exist yet
	if !skip || s.pollAt != 0 {                // only the first resync can skip the read
		o = s.trackCreation(ctx, s.tryLive(ctx, s.now()))
	}
	s.schedule(wait.Jitter(s.interval(), 0.3))
	if o.canWait() && !s.reportPosition() {
		s.schedule(positionDelay)
	}
	return o
}

func (s *single) observe(ctx context.Context, lock *v1alpha1.DistLock) outcome {
	s.view.Observe(lock)
	if s.findGrant(lock) {
		s.endCreation(true)
		return s.checkGrant(lock)
	}
	if s.request.options.NoWait {
		return s.report(ctx, lock, s.decide(lock).denied)
	}
	s.reportPosition()
	return outcome{state: pending}
}

// checkGrant fails with ErrLost if a lagging watch delivers a hold that a live read has shown to be gone.
//
// In that race, the lock is granted to the request, and the hold ends before the watch has delivered it. A poll then finds no
// hold, and moves leaseStart forward. If the request accepted the late event, it would count a fresh lease for a hold that no
// longer exists (rule: the holder stops first).
func (s *single) checkGrant(lock *v1alpha1.DistLock) outcome {
	read := s.view.LastRead() // possibly by another request
	if read != nil && read.Sent.Mono > s.leaseStart.Mono && view.HoldOf(read.Lock, s.request.owner) == nil {
		s.leaseStart = read.Sent
		s.seen = read.Lock
	}
	if view.IsOlder(lock, s.seen) {
		return outcomeOf(fmt.Errorf("%w: it ended before the client observed it", lockerr.ErrLost))
	}
	return outcome{state: granted}
}

// poll reads the lock, unless another request has just done so. Each read also moves the start of the
// future lease forward (rule: the holder stops first).
func (s *single) poll(ctx context.Context) outcome {
	after, interval := s.now(), s.interval()
	if s.postponesPoll() {
		s.pollAt = s.now().Mono + wait.Jitter(interval/4, 0.3)
		return outcome{state: pending}
	}
	if o, waits := s.checkRoomAtDeadline(ctx); waits {
		s.schedulePoll()
		return o
	}
	firstReport := s.request.options.OnWait != nil && s.polls == 0
	if s.creation == nil && !firstReport && s.controllerDeadline.IsZero() {
		after.Mono -= interval
	}
	o := s.trackCreation(ctx, s.tryLive(ctx, after))
	if s.request.isFinal(o) {
		return o
	}
	s.polls++
	if err := s.checkClaim(ctx); err != nil {
		return outcomeOf(err)
	}
	s.reportPosition()
	s.schedulePoll()
	return o
}

// checkRoomAtDeadline ends the wait for the controller without a read, if the watch shows that the lock has filled up.
// Otherwise each request of a burst would read the lock at its own deadline.
func (s *single) checkRoomAtDeadline(ctx context.Context) (_ outcome, waits bool) {
	lock := s.view.Latest()
	if s.controllerDeadline.IsZero() || lock == nil {
		return outcome{}, false
	}
	d := s.decide(lock)
	if d.next != nil {
		return outcome{}, false
	}
	s.controllerDeadline = time.Time{}
	o := s.report(ctx, lock, d.denied)
	return o, o.canWait()
}

// schedulePoll schedules the next poll for one interval after the last read.
func (s *single) schedulePoll() {
	interval := s.interval()
	s.schedule(max(wait.Jitter(interval, 0.3)-s.now().Observed(s.leaseStart), interval/4))
}

// postponesPoll reports whether a poll would wait for other requests. It would then delay them, and keep this request
// from seeing its grant. The watch is trusted for two leases.
func (s *single) postponesPoll() bool {
	r := s.request
	watchIsTrusted := r.sub != nil && s.now().Observed(s.leaseStart) < 2*r.options.leaseOn(s.seen.Spec)
	return watchIsTrusted && s.creation == nil && r.backend.Requests.Queue.Full()
}

// interval is the time between polls. With jitter, it is at most a third of the lease.
func (s *single) interval() time.Duration {
	interval := s.request.options.leaseOn(s.seen.Spec) / 4
	if s.request.options.OnWait != nil {
		return min(interval, maxReportInterval)
	}
	return interval
}

func (s *single) schedule(delay time.Duration) {
	if s.creation != nil {
		delay = s.creation.delays.Step()
	}
	s.pollAt = s.now().Mono + protocol.Soonest(delay, time.Until(s.controllerDeadline))
}

func (s *single) nextPoll() time.Duration { return s.pollAt }

// checkClaim occasionally verifies that a request outside the stored queue still has its claim.
func (s *single) checkClaim(ctx context.Context) error {
	status, disruptions := s.seen.Status, s.request.backend.Watches.Disruptions()
	if !ClaimCheckDue(s.polls, int(status.Waiting) <= len(status.Queue), disruptions != s.disruptions) {
		return nil
	}
	s.disruptions = disruptions
	if position, _ := protocol.PositionIn(status, s.request.owner); position > 0 {
		return nil
	}
	return s.request.refreshClaim(ctx)
}

// ClaimCheckDue reports whether a request reads its claim after this many polls. It does so rarely if
// it might be waiting behind a full stored queue, unless the client was disrupted.
func ClaimCheckDue(polls int, queueComplete, disrupted bool) bool {
	if queueComplete || disrupted {
		return polls%4 == 0
	}
	return polls%16 == 0
}

// reportPosition calls OnWait. It returns false if the queue position should be known shortly.
func (s *single) reportPosition() bool {
	r, lock := s.request, s.view.Latest()
	if r.options.OnWait == nil || r.options.NoWait || lock == nil || s.creation != nil {
		return true
	}
	if position, _ := protocol.PositionIn(lock.Status, r.owner); position == 0 && s.polls == 0 {
		return false
	}
	(*r.options.OnWait)(lock, r.owner)
	return true
}
