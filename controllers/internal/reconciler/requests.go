package reconciler

import (
	"cmp"
	"context"
	"math"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// requestSet caches the requests that one reconcile has read.
type requestSet struct {
	requests   map[types.UID]*protocol.Request // by Job or claim; nil if it no longer requests the lock
	counted    int                             // how many of them the index counts as waiting
	disallowed int                             // waiters from namespaces that the lock doesn't allow
	contested  map[types.UID]bool              // the Jobs in Observed.Groups, which may leave the queue
	reserver   types.UID                       // the multi-lock request that may reserve locks, if any
}

// notYetWatched is the FirstVersion of a request that is not cached yet.
const notYetWatched = math.MaxInt64

// loadRequests loads the requests that can affect this decision: the holders, the stored queue, the first waiters, and
// those that always need a check. The others are only counted.
func (r *Reconciler) loadRequests(ctx context.Context, l *load) error {
	if err := r.addHoldersAndQueue(ctx, l); err != nil {
		return err
	}
	if err := r.confirmStoredOrder(ctx, l); err != nil {
		return err
	}
	for _, entry := range r.Index.NeedingCheck(l.Key) {
		if r.shouldDefer(l, entry) {
			continue
		}
		if _, err := r.requestOf(ctx, l, entry); err != nil {
			return err
		}
	}
	for _, add := range []func(context.Context, *load) error{r.addMultiLock, r.addHubRequests, r.addTimedOut, r.addQueueHead} {
		if err := add(ctx, l); err != nil {
			return err
		}
	}
	for _, req := range queue.ByUID(l.requests) {
		if req != nil {
			l.Observed.Requests = append(l.Observed.Requests, *req)
		}
	}
	_, all := r.Index.Position(l.Key, "")
	l.Observed.MoreWaiting = max(all-l.counted, 0)
	return nil
}

// addHoldersAndQueue loads the requests of the holders and of the stored queue. A holder whose hold ends may request
// the lock again.
func (r *Reconciler) addHoldersAndQueue(ctx context.Context, l *load) error {
	for _, ref := range protocol.RefsIn(l.Lock.Status) {
		kind := queue.KindOf(ref)
		if kind == queue.Other {
			continue
		}
		entry, known := r.Index.Find(l.Key, ref.UID)
		if !known {
			entry = queue.Entry{Kind: kind, UID: ref.UID, Name: ref.Name, FirstVersion: notYetWatched, Namespace: protocol.NamespaceOf(ref, "")}
		}
		if _, err := r.requestOf(ctx, l, entry); err != nil {
			return err
		}
	}
	return nil
}

// addQueueHead adds the waiters that no other request may overtake (rule: order), so it must
// be the last step that adds requests. Watch events arrive during a reconcile. Only a pass
// that adds nothing is certain to have seen every waiter that arrived before the others.
func (r *Reconciler) addQueueHead(ctx context.Context, l *load) error {
	for {
		before := len(l.requests)
		if err := r.addGroups(ctx, l); err != nil {
			return err
		}
		if err := r.addFirstWaiters(ctx, l); err != nil || len(l.requests) == before {
			return err
		}
	}
}

// addFirstWaiters loads waiters in order, until no later one could be granted the lock or fit into the stored queue.
// An Exclusive request blocks all later grants.
func (r *Reconciler) addFirstWaiters(ctx context.Context, l *load) error {
	var last queue.Entry
	blocks := l.State.BlocksLaterRequests(l.Observed.Holds)
	for wanted, blocked := 0, 0; blocked <= protocol.Limits.StoredQueue && wanted < protocol.Limits.StoredQueue+protocol.Limits.Holders; {
		next := r.Index.WaitingAfter(l.Key, last, protocol.Limits.StoredQueue)
		if len(next) == 0 {
			return nil
		}
		for _, last = range next {
			if !r.allows(l, last) {
				continue // it is loaded only for reports and timeouts
			}
			req, err := r.requestOf(ctx, l, last)
			if err != nil {
				return err
			}
			if req == nil || l.contested[last.UID] || !blocks(*req) {
				continue
			}
			wanted++
			if blocked > 0 || req.Mode == v1alpha1.Exclusive {
				blocked++
			}
		}
	}
	return nil
}

// maxDisallowedReports limits how many waiters from disallowed namespaces get a report in one reconcile. Anyone can
// create such waiters, and each report is a write that delays the next handover.
const maxDisallowedReports = 2

// shouldDefer reports whether to leave a waiter to a later reconcile, which it schedules.
func (r *Reconciler) shouldDefer(l *load, entry queue.Entry) bool {
	if _, requests := l.requests[entry.UID]; requests || entry.Phase != queue.Waiting || entry.Finding != queue.NoFinding || r.allows(l, entry) {
		return false
	}
	l.disallowed++
	if l.disallowed <= maxDisallowedReports {
		return false
	}
	l.recheckAfter(100 * time.Millisecond)
	return true
}

// allows reports whether the lock allows the namespace of a Job or claim.
func (r *Reconciler) allows(l *load, entry queue.Entry) bool {
	return entry.Namespace == "" || l.State.Missing || protocol.Allows(l.Lock.Spec, l.Key.Namespace, entry.Namespace)
}

// requestOf returns the current request of a Job or claim, or nil if it has none.
func (r *Reconciler) requestOf(ctx context.Context, l *load, entry queue.Entry) (*protocol.Request, error) {
	if req, done := l.requests[entry.UID]; done {
		return req, nil
	}
	l.recordNamespace(entry.Ref())
	var req *protocol.Request
	var err error
	switch entry.Kind {
	case queue.Job:
		req, err = r.requestOfJob(ctx, l, entry)
	case queue.Claim:
		req, err = r.requestOfClaim(ctx, l, entry)
	case queue.Other:
	}
	if err == nil && req == nil && l.Jobs[entry.UID] == nil && l.Claims[entry.UID] == nil {
		r.Index.MarkDeleted(l.Key, entry.UID) // confirmed by a live read
	}
	switch namespace := cmp.Or(entry.Namespace, l.Key.Namespace); {
	case req == nil || req.Running:
	case !r.InScope(namespace):
		req = nil // it leaves the stored queue
	case r.IsEntering(namespace):
		req = nil
		l.recheckAfter(enteringPollInterval)
	}
	if req != nil {
		req.FirstVersion, req.Ineligible = entry.FirstVersion, l.checkEligible(*req) != nil
	}
	l.requests[entry.UID] = req
	if entry.IsActive() && entry.Locks == "" {
		l.counted++
	}
	return req, err
}

// confirmStoredOrder rereads the positions of Jobs that contradict the stored queue. A lagging cache can
// still show a Job's position from before its revocation, and must not reorder the queue (rule: order).
func (r *Reconciler) confirmStoredOrder(ctx context.Context, l *load) error {
	var previous *protocol.Request
	for _, w := range l.Lock.Status.Queue {
		if w.Ref == nil || l.requests[w.Ref.UID] == nil || l.requests[w.Ref.UID].Running {
			continue
		}
		requests := l.requests[w.Ref.UID]
		if previous != nil && requests.JoinedBefore(*previous) {
			if err := r.rereadPositions(ctx, l, previous, requests); err != nil {
				return err
			}
		}
		previous = requests
	}
	return nil
}

func (r *Reconciler) rereadPositions(ctx context.Context, l *load, requests ...*protocol.Request) error {
	for _, req := range requests {
		if l.Jobs[req.Ref.UID] == nil { // a claim's position is immutable
			continue
		}
		job, err := r.liveJob(ctx, req.Ref, l.Key.Namespace)
		if err != nil {
			return err
		}
		if job != nil {
			live := request.FromJob(job)
			req.Since, req.Ahead = live.Since, live.Ahead
		}
	}
	return nil
}
