package reconciler

import (
	"cmp"
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// requestSet caches the requests that one reconcile has read.
type requestSet struct {
	requests   map[types.UID]*protocol.Request // by Job or claim; nil if it no longer requests the lock
	counted    map[types.UID]bool              // those that the index counts as waiting, from allowed namespaces
	first      map[types.UID]bool              // those that every reconcile reads, because they are near the head of the queue
	disallowed int                             // waiters from namespaces that the lock doesn't allow
	contested  map[types.UID]bool              // the Jobs in Observed.Groups, which may leave the queue
}

func newRequestSet() requestSet {
	return requestSet{requests: map[types.UID]*protocol.Request{}, counted: map[types.UID]bool{}, first: map[types.UID]bool{}, contested: map[types.UID]bool{}}
}

// loadRequests loads the requests that can affect this decision: the holders, the stored queue, the first waiters, and
// those that always need a check. The others are only counted.
func (l *loader) loadRequests(ctx context.Context) error {
	if err := l.addHoldersAndQueue(ctx); err != nil {
		return err
	}
	if err := l.confirmStoredOrder(ctx); err != nil {
		return err
	}
	for _, entry := range l.index.NeedingCheck(l.Key) {
		if l.shouldDefer(entry) {
			continue
		}
		if _, err := l.loadRequest(ctx, entry); err != nil {
			return err
		}
	}
	for _, add := range []func(context.Context) error{l.addMultiLockRequests, l.addHubRequests, l.addTimedOut, l.addQueueHead} {
		if err := add(ctx); err != nil {
			return err
		}
	}
	for _, req := range queue.ByUID(l.requests) {
		if req != nil {
			l.Observed.Requests = append(l.Observed.Requests, *req)
		}
	}
	l.countMoreWaiting()
	return nil
}

// countMoreWaiting counts the waiters that the decision does not. The total must not depend on which waiters were read
// for a report, or each sweep would rewrite status.waiting. So a disallowed namespace never counts, and a request
// far back in the queue always does.
func (l *loader) countMoreWaiting() {
	allowed, all := l.index.CountWaiting(l.Key, l.allowsNamespace)
	more := allowed - len(l.counted)
	for _, r := range l.Observed.Requests {
		_, holds := l.State.Hold(r.Owner)
		farBack := l.counted[r.Ref.UID] && !l.first[r.Ref.UID] && !holds && !r.Running && !r.TimedOut
		if farBack && (r.Ineligible || l.State.ExceedsCapacity(r.Waiter)) {
			more++
		}
	}
	l.Observed.MoreWaiting = max(more, 0)
	l.HasUnread = all > len(l.counted)
}

// addHoldersAndQueue loads the requests of the holders and of the stored queue. A holder whose hold ends may request
// the lock again.
func (l *loader) addHoldersAndQueue(ctx context.Context) error {
	for _, ref := range protocol.RefsIn(l.Lock.Status) {
		if queue.KindOf(ref) == queue.Other {
			continue
		}
		entry, known := l.index.Find(l.Key, ref.UID)
		if !known {
			entry = queue.EntryOf(ref)
		}
		if _, err := l.loadRequest(ctx, entry); err != nil {
			return err
		}
	}
	return nil
}

// addQueueHead adds the waiters that no other request may overtake (rule: order). It must be the last step that adds
// requests. Watch events can arrive meanwhile, so it repeats until a pass adds nothing.
func (l *loader) addQueueHead(ctx context.Context) error {
	for {
		before := len(l.requests)
		if err := l.addGroups(ctx); err != nil {
			return err
		}
		if err := l.addFirstWaiters(ctx); err != nil || len(l.requests) == before {
			return err
		}
	}
}

// addFirstWaiters loads waiters in order, until no later one could be granted the lock or fit into the stored queue.
// An Exclusive request blocks all later grants.
func (l *loader) addFirstWaiters(ctx context.Context) error {
	var last queue.Entry
	blocks := l.State.BlocksLaterRequests(l.Observed.Holds)
	for wanted, blocked := 0, 0; blocked <= protocol.Limits.StoredQueue && wanted < protocol.Limits.StoredQueue+protocol.Limits.Holders; {
		next := l.index.WaitingAfter(l.Key, last, protocol.Limits.StoredQueue)
		if len(next) == 0 {
			return nil
		}
		for _, last = range next {
			if !l.allowsNamespace(last.Namespace) {
				continue // it is loaded only for reports and timeouts
			}
			l.first[last.UID] = true
			req, err := l.loadRequest(ctx, last)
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
func (l *loader) shouldDefer(entry queue.Entry) bool {
	if _, requests := l.requests[entry.UID]; requests || entry.Phase != queue.Waiting || entry.Released || entry.Job.MayHavePods() || l.allowsNamespace(entry.Namespace) {
		return false
	}
	l.disallowed++
	if l.disallowed <= maxDisallowedReports {
		return false
	}
	l.recheckAfter(100 * time.Millisecond)
	return true
}

// loadRequest returns the current request of a Job or claim, or nil if it has none.
func (l *loader) loadRequest(ctx context.Context, entry queue.Entry) (*protocol.Request, error) {
	if req, done := l.requests[entry.UID]; done {
		return req, nil
	}
	defer l.flush()
	var req *protocol.Request
	var err error
	switch entry.Kind {
	case queue.Job:
		req, err = l.requestOfJob(ctx, entry)
	case queue.Claim:
		req, err = l.requestOfClaim(ctx, entry)
	case queue.Other:
	}
	if err == nil && req == nil && l.Jobs[entry.UID] == nil && l.Claims[entry.UID] == nil {
		l.learned.deleted = append(l.learned.deleted, entry.UID)
	}
	switch namespace := cmp.Or(entry.Namespace, l.Key.Namespace); {
	case req == nil || req.Running:
	case !l.scope.Contains(namespace):
		req = nil // it leaves the stored queue
	case l.scope.IsEntering(namespace):
		req = nil
		l.recheckAfter(enteringPollInterval)
	}
	if req != nil {
		req.FirstVersion = entry.FirstVersion
		req.Move = entry.Move()
		req.Ineligible = l.checkEligible(*req) != nil
	}
	if req != nil && l.yields.PassedOver[entry.UID] {
		req.Deferred = protocol.RevisionFailed
	}
	l.requests[entry.UID] = req
	if entry.IsActive() && entry.Locks == "" && l.allowsNamespace(entry.Namespace) {
		l.counted[entry.UID] = true
	}
	return req, err
}

// confirmStoredOrder rereads the positions of requests that contradict the stored queue. A lagging cache can
// still show a Job's position from before its revocation or a change of its priority, and must not
// reorder the queue (rule: order).
func (l *loader) confirmStoredOrder(ctx context.Context) error {
	var previous *protocol.Request
	for _, w := range l.Lock.Status.Queue {
		if w.Ref == nil || l.requests[w.Ref.UID] == nil || l.requests[w.Ref.UID].Running {
			continue
		}
		requests := l.requests[w.Ref.UID]
		if previous != nil && requests.JoinedBefore(*previous) {
			if err := l.rereadPositions(ctx, previous, requests); err != nil {
				return err
			}
		}
		previous = requests
	}
	return nil
}

func (l *loader) rereadPositions(ctx context.Context, requests ...*protocol.Request) error {
	for _, req := range requests {
		if l.Jobs[req.Ref.UID] == nil && !req.FromMember { // the position of other claims is immutable
			continue
		}
		requester, err := liveRequester(ctx, l.live, req.Ref, l.Key.Namespace)
		if err != nil {
			return err
		}
		if requester != nil {
			live := requester.Request(l.Lock.Spec)
			req.Since = live.Since
			req.Ahead = live.Ahead
		}
	}
	return nil
}
