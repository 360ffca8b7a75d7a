package reconciler

import (
	"context"
	"fmt"
	"maps"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// snapshot is the input of one decision. Its Jobs and claims are read before the lock is written.
type snapshot struct {
	Key      types.NamespacedName
	Lock     *v1alpha1.DistLock // nil if there is nothing to decide
	State    protocol.State
	Observed protocol.Observed
	// RecheckAfter is the delay until a change that no watch reports, such as a deadline. Zero means none.
	RecheckAfter time.Duration

	jobsSnapshot
	claimsSnapshot
	multiLockSnapshot
	missingLockSnapshot
	Pause *v1alpha1.LockClaim // the claim that pauses the lock, if any
	Hub   hubSnapshot
}

func (s *snapshot) recheckAfter(delays ...time.Duration) {
	s.RecheckAfter = protocol.Soonest(append(delays, s.RecheckAfter)...)
}

// checkEligible returns why the lock is never granted to a request, or nil.
func (s *snapshot) checkEligible(r protocol.Request) error {
	return s.State.CheckEligible(r, s.Key.Namespace)
}

// requester returns the Job or claim behind a ref, or nil if none was read.
func (s *snapshot) requester(ref *v1alpha1.ObjectRef) objects.Requester {
	switch {
	case ref == nil:
	case s.Jobs[ref.UID] != nil:
		return objects.Job{Job: s.Jobs[ref.UID]}
	case s.Claims[ref.UID] != nil:
		return objects.Claim{LockClaim: s.Claims[ref.UID]}
	}
	return nil
}

// requestOf returns the request of the Job or claim behind a ref, or the zero value.
func (s *snapshot) requestOf(ref *v1alpha1.ObjectRef) protocol.Request {
	if r := s.requester(ref); r != nil {
		return r.Request(s.Lock.Spec)
	}
	return protocol.Request{}
}

// load is a snapshot that is being read.
type load struct {
	snapshot
	requestSet
	lagging bool // the cache is too slow to reflect this process's own writes
}

// readHolders begins a snapshot with the lock, from the given reader, and the facts about its holds. Like readWaiters, it
// sends no write, and records only in the tracker and the index what its live reads have shown. An object that is not
// in the cache counts as deleted only after a live read.
func (r *Reconciler) readHolders(ctx context.Context, locks client.Reader, key types.NamespacedName) (*load, error) {
	l := &load{
		snapshot:   snapshot{Key: key, jobsSnapshot: newJobsSnapshot(), claimsSnapshot: newClaimsSnapshot(), multiLockSnapshot: newMultiLockSnapshot()},
		requestSet: requestSet{requests: map[types.UID]*protocol.Request{}, contested: map[types.UID]bool{}},
	}
	if err := r.loadLock(ctx, locks, l); err != nil || l.Lock == nil {
		return l, err
	}
	l.Hub = r.readHub(ctx, &l.snapshot)
	return l, r.loadHolds(ctx, l)
}

// readWaiters completes a snapshot with everything else that its decision needs.
func (r *Reconciler) readWaiters(ctx context.Context, l *load) (snapshot, error) {
	if l.Lock == nil {
		return l.snapshot, nil
	}
	for _, step := range []func(context.Context, *load) error{r.loadRequests, r.loadPause, r.findEndedHolds} {
		if err := step(ctx, l); err != nil {
			return snapshot{}, err
		}
	}
	// A lock's status can name any Job. Ignore those that do not request the lock.
	maps.DeleteFunc(l.Jobs, func(_ types.UID, job *batchv1.Job) bool { return !requestsLock(job, l.Key) })
	r.findExpiredClaims(&l.snapshot)
	r.findUnusedGrants(ctx, l)
	err := r.loadMultiLocks(ctx, l)
	return l.snapshot, err
}

func (r *Reconciler) loadLock(ctx context.Context, locks client.Reader, l *load) (err error) {
	lock := &v1alpha1.DistLock{}
	if locks == r.Cluster.Client {
		err = r.read(ctx, l, l.Key, lock)
	} else {
		err = locks.Get(ctx, l.Key, lock)
	}
	// A stale cache could return an old version, which would be mistaken for a new change.
	if apierrors.IsNotFound(err) || (err == nil && r.Tracker.IsOutdated(lock)) {
		err = r.Cluster.Live.Get(ctx, l.Key, lock)
	}
	if apierrors.IsNotFound(err) {
		return r.loadMissingLock(ctx, l)
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s: %w", l.Key, err)
	}
	r.observeLock(lock)
	l.Lock = lock
	l.State, err = protocol.StateOf(lock)
	return err
}

// loadHolds loads the facts about each hold.
func (r *Reconciler) loadHolds(ctx context.Context, l *load) error {
	l.Observed.CooldownAge, l.Observed.WaitingCountAge = r.Tracker.CooldownAge(l.Lock.UID), r.Tracker.WaitingCountAge(l.Lock.UID)
	l.Observed.Holds = make(map[string]protocol.HoldFacts, len(l.Lock.Status.Holders))
	for _, h := range l.Lock.Status.Holders {
		var facts protocol.HoldFacts
		var err error
		switch queue.KindOf(h.Ref) {
		case queue.Job:
			l.recordNamespace(h.Ref)
			facts, err = r.loadJobHold(ctx, l, h)
		case queue.Claim:
			facts, err = r.loadClaimHold(ctx, l, h)
		case queue.Other:
			if protocol.InSession(h) {
				facts, err = r.loadSessionHold(ctx, l, h)
			}
		}
		if err != nil {
			return err
		}
		facts.Ended = facts.Ended || r.Pods.hasEnded(l.Key, h)
		facts.Unchanged, facts.Held = r.Tracker.HoldAge(l.Lock.UID, h.Owner)
		l.Observed.Holds[h.Owner] = facts
	}
	return nil
}

// observeLock records a version of a lock, and the holds that have ended since the previous one.
func (r *Reconciler) observeLock(lock *v1alpha1.DistLock) {
	key := client.ObjectKeyFromObject(lock)
	for _, uid := range r.Tracker.ObserveLock(lock) {
		if isRegranted(lock, uid) {
			continue
		}
		r.Index.MarkHoldEnded(key, uid)
		if _, indexed := r.Index.Find(key, uid); !indexed {
			r.reported.Forget(uid) // an event may have been recorded after the Job's deletion
		}
	}
}
