package reconciler

// The controller's scope is the set of namespaces that it serves. A Job or claim in the scope can request a lock in a
// namespace outside it. That lock is never granted, and without this file, its waiters would neither learn why nor time
// out. A guest is a waiter from a namespace other than the lock's.

import (
	"context"
	"fmt"
	"math"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// reconcileOutOfScope treats a lock in a namespace that is not served, or does not exist, as missing for its waiters in
// other namespaces: they are told why they wait, and time out. Its holders are left alone.
func (r *Reconciler) reconcileOutOfScope(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	in := r.newReader(key)
	lock := missingLock(key)
	lock.OutOfScope = true
	guests, err := r.queue.readGuests(ctx, in, lock)
	if err != nil {
		return 0, err
	}
	guests.Requests = r.starts.markOutdated(ctx, in, lock, guests, hubSnapshot{})
	s := snapshot{lockSnapshot: lock, requesters: guests.requesters, Observed: protocol.Observed{Requests: guests.Requests}}
	_, effects := r.decide(s)
	d := &decision{snapshot: s, Effects: effects, Stored: lock.Lock}
	r.recordProblems(ctx, d)
	errs := []error{
		r.claims.reportWaiting(ctx, d),
		r.requests.giveUpAll(ctx, d),
		r.reporter.Report(ctx, d.view(), effects),
	}
	afterReasons := r.storeWaitReasons(ctx, d)
	afterStale, err := splitStale(errs)
	return protocol.Soonest(in.recheck, afterStale, afterReasons), err
}

// readGuests returns the waiters from served namespaces for a lock outside the scope.
func (r *queueReader) readGuests(ctx context.Context, in *reader, lock lockSnapshot) (waitersSnapshot, error) {
	guests := waitersSnapshot{requesters: newRequesters()}
	for _, entry := range r.index.WaitingAfter(lock.Key, queue.Entry{}, math.MaxInt32) {
		if entry.Namespace == "" || !r.scope.Contains(entry.Namespace) {
			continue
		}
		waiter, object := objects.NewRequester(entry.Kind)
		err := in.get(ctx, types.NamespacedName{Namespace: entry.Namespace, Name: entry.Name}, object)
		if notfound.IgnoreObject(err) != nil {
			return waitersSnapshot{}, fmt.Errorf("reading the waiter %s/%s: %w", entry.Namespace, entry.Name, err)
		}
		if object.GetUID() != entry.UID || !waiter.AwaitsStart() {
			continue
		}
		switch o := object.(type) {
		case *batchv1.Job:
			guests.Jobs[entry.UID] = o
		case *v1alpha1.LockClaim:
			guests.Claims[entry.UID] = o
		}
		timedOut, err := in.checkDeadline(ctx, entry.Deadline)
		if err != nil {
			return waitersSnapshot{}, err
		}
		req := waiter.Request(lock.Lock.Spec)
		req.TimedOut = timedOut && lock.State.MayTimeOut(req)
		guests.Requests = append(guests.Requests, req)
	}
	return guests, nil
}
