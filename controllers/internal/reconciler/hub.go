package reconciler

// A lock with spec.hub is hosted by another cluster, the hub, and this cluster is one of its members. Each local holder
// and leading waiter has a hub claim: a LockClaim at the hub that represents it. This file runs before each decision
// about such a lock, and adds the hub's responses to the holds and requests. hub_claims.go creates and deletes the
// claims afterwards.
//
// The cache of the hub's claims can show a grant that has ended, and acting on it would overlap another cluster's
// holder. So the member confirms a grant by renewing the claim, and checks the claim in the response, before it grants
// the lock or starts a holder. That also lets the hub safely delete a lost member's claim that was never renewed.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

// hubPollInterval is how often a hub lock with waiters is reconciled, to report a hub that stops responding.
const hubPollInterval = 10 * time.Second

// hubResponseTimeout is how long a new claim can go unanswered before that is reported. It is approximate, because it
// compares two clocks.
const hubResponseTimeout = 10 * time.Second

// isUnanswered reports whether the hub's controller should have answered a claim by now.
func isUnanswered(c *v1alpha1.LockClaim, now time.Time) bool {
	return c != nil && len(c.Status.Conditions) == 0 && now.Sub(c.CreationTimestamp.Time) > hubResponseTimeout
}

// hubSnapshot is the state of a lock at its hub.
type hubSnapshot struct {
	*hub.Hub                                    // nil for a local lock or an unknown hub
	Err       error                             // why the hub is unavailable, or nil
	Claims    map[types.UID]*v1alpha1.LockClaim // by the UID of the local Job or claim
	confirmed map[types.UID]*v1alpha1.LockClaim // claims whose grant was confirmed after their requester was read
	unrenewed map[types.UID]time.Duration       // by UID at the hub: the time since the last renewal
	stops     map[string]string                 // why the hub stops each holder
	responses map[string]diagnosis.Wait         // by owner: why the hub has not granted a request
	recheck   time.Duration                     // the delay until a renewal or poll is due, or zero
}

// Available reports whether the lock has a hub that is available.
func (h *hubSnapshot) Available() bool { return h.Hub != nil && h.Err == nil }

// hasQueued reports whether the hub has found no room for a request.
func (h *hubSnapshot) hasQueued(r protocol.Request) bool {
	reason := lockclaim.Reason(h.Claims[r.Ref.UID])
	return reason == v1alpha1.ReasonWaiting || reason == v1alpha1.ReasonLockHeld
}

func (h *hubSnapshot) recheckAfter(delay time.Duration) {
	h.recheck = protocol.Soonest(h.recheck, delay)
}

// NewHubs returns the hubs whose kubeconfigs are in dir, with this cluster as their member.
func NewHubs(ctx context.Context, c *Cluster, dir string) *hub.Hubs {
	id := func(ctx context.Context) (string, error) { return clusterID(ctx, c.Live) }
	heldAt := func(ctx context.Context, name string) []types.NamespacedName { return locksHeldAt(ctx, c.Client, name) }
	return hub.New(ctx, dir, id, c.Leads, heldAt)
}

// locksHeldAt returns the locks of a hub that are held in this cluster.
func locksHeldAt(ctx context.Context, cache client.Reader, name string) (held []types.NamespacedName) {
	var locks v1alpha1.DistLockList
	if err := cache.List(ctx, &locks, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return nil // the cache has not started, and will enqueue every lock when it does
	}
	for i := range locks.Items {
		if lock := &locks.Items[i]; lock.Spec.Hub != nil && lock.Spec.Hub.Name == name && len(lock.Status.Holders) > 0 {
			held = append(held, client.ObjectKeyFromObject(lock))
		}
	}
	return held
}

// addHubRequests loads the requests that have a hub claim, regardless of their local position, because the hub may
// have granted them.
func (s *queueScan) addHubRequests(ctx context.Context, hubClaims map[types.UID]*v1alpha1.LockClaim) error {
	for uid := range queue.ByUID(hubClaims) {
		if entry, known := s.index.Find(s.lock.Key, uid); known && !entry.Job.Gone {
			if _, err := s.loadRequest(ctx, entry); err != nil {
				return err
			}
		}
	}
	return nil
}

// hubWriter creates, renews and deletes this cluster's claims at a hub.
type hubWriter struct {
	cluster  *Cluster
	server   *serverclock.Clock
	hubs     *hub.Hubs
	tracker  *tracker.Tracker
	requests *requestWriter
}

// isNeeded reports, from caches alone, whether a lock lives in a hub or still has claims at one.
func (w *hubWriter) isNeeded(ctx context.Context, key types.NamespacedName) bool {
	hubs := w.hubs.Except("")
	if len(hubs) == 0 {
		return false
	}
	lock := &v1alpha1.DistLock{}
	if err := w.cluster.Client.Get(ctx, key, lock, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err == nil && lock.Spec.Hub != nil {
		return true
	}
	return slices.ContainsFunc(hubs, func(h *hub.Hub) bool {
		claims, _ := h.Claims(ctx, key) // an unreachable hub gets no requests
		return len(claims) > 0
	})
}

// read returns this cluster's claims for a hub lock, from the hub's cache.
func (w *hubWriter) read(ctx context.Context, lock lockSnapshot) (atHub hubSnapshot) {
	if lock.Lock.Spec.Hub == nil {
		return atHub
	}
	atHub.Hub, atHub.Err = w.hubs.Get(lock.Lock.Spec.Hub.Name)
	if atHub.Hub != nil {
		atHub.Claims, atHub.Err = atHub.Hub.Claims(ctx, lock.Key)
	}
	return atHub
}

// renewHolds renews the holders' hub claims, and returns its arguments with the results. It records the claims'
// renewals in the tracker.
func (w *hubWriter) renewHolds(ctx context.Context, lock lockSnapshot, holds holdsSnapshot, atHub hubSnapshot) (holdsSnapshot, hubSnapshot, error) {
	if lock.Lock.Spec.Hub == nil {
		return holds, atHub, nil
	}
	holds.Facts = maps.Clone(holds.Facts)
	atHub.confirmed = map[types.UID]*v1alpha1.LockClaim{}
	atHub.stops = map[string]string{}
	if atHub.Available() {
		atHub.unrenewed = w.tracker.ObserveHubClaims(lock.Lock.UID, atHub.Claims)
	}
	for _, h := range lock.Lock.Status.Holders {
		revokedToken := holds.requestOf(h.Ref, lock.Lock.Spec).RevokedToken
		facts, err := w.renewHold(ctx, lock.State, &atHub, h, holds.Facts[h.Owner], revokedToken)
		if err != nil {
			return holds, atHub, err
		}
		holds.Facts[h.Owner] = facts
	}
	return holds, atHub, nil
}

// syncWaiters returns the requests and the hub's state with the hub's responses to the waiters. It writes before the
// decision, because only the renewal of a claim proves that the hub still grants it.
func (w *hubWriter) syncWaiters(ctx context.Context, lock lockSnapshot, requests []protocol.Request, found requesters, atHub hubSnapshot) ([]protocol.Request, hubSnapshot, error) {
	if lock.Lock.Spec.Hub == nil {
		return requests, atHub, nil
	}
	requests = slices.Clone(requests)
	atHub.confirmed = maps.Clone(atHub.confirmed)
	atHub.responses = map[string]diagnosis.Wait{}
	for i := range requests {
		waiter := &requests[i]
		requester := found.requester(waiter.Ref)
		_, holds := lock.State.Hold(waiter.Owner)
		waits := !holds && !waiter.Running && !waiter.Ineligible
		if !waits || requester == nil {
			continue
		}
		atHub.recheckAfter(hubPollInterval)
		waiter.OnSemaphore = new(requester.Request(protocol.AnySemaphore()).Waiter)
		if err := w.addResponse(ctx, lock, &atHub, waiter, requester.Request(lock.Lock.Spec).RevokedToken); err != nil {
			return requests, atHub, err
		}
	}
	return requests, atHub, nil
}

// renewHold renews a hold's hub claim, and returns its facts with whether the hub ends it. While the hub is
// unavailable, the hold continues, unless the lock sets a limit. revokedToken is that of the holder's request.
func (w *hubWriter) renewHold(ctx context.Context, s protocol.State, atHub *hubSnapshot, h v1alpha1.Hold, facts protocol.HoldFacts, revokedToken int64) (protocol.HoldFacts, error) {
	if protocol.DecodeRef(h.Ref).Kind == protocol.KindOther {
		return facts, nil
	}
	c := atHub.Claims[h.Ref.UID]
	if facts.Ended {
		facts.Ended = atHub.recordWork(ctx, h.Ref, facts.Done) // the local hold is kept until that succeeds
		return facts, nil
	}
	if h.RevokeTime != nil { // its pods may still run
		w.renewIfDue(ctx, atHub, c)
		return facts, nil
	}
	now, err := w.server.Time(ctx)
	if err != nil {
		return facts, err
	}
	lease := s.HubLeaseOf(h, facts.Unchanged, now)
	if atHub.Err == nil && (!protocol.BacksHold(c, h.FencingToken, revokedToken) || lease.RenewalIsDue()) {
		renewed, err := atHub.Renew(ctx, protocol.NameAtHub(h.Ref), now)
		switch {
		case err != nil:
			atHub.Err = err
		case !protocol.BacksHold(renewed, h.FencingToken, revokedToken):
			facts.MustStop = cmp.Or(facts.MustStop, v1alpha1.RevokedForHub)
			facts.RevokedAtHub = lockclaim.RevocationAtHub(renewed)
			atHub.stops[h.Owner] = fmt.Sprintf("hub %s no longer confirms the hold", atHub.Name)
		default:
			atHub.confirmed[h.Ref.UID] = renewed
			if lease.RenewalIsDue() { // storing every confirmation would wake this lock in a loop
				facts.RenewedAtHub = now
				lease.Age = 0
			}
		}
	}
	if lease.HasExpired() {
		facts.MustStop = cmp.Or(facts.MustStop, v1alpha1.RevokedForHub)
		atHub.stops[h.Owner] = fmt.Sprintf("this cluster has not reached hub %s for %s", s.Spec.Hub.Name, lease.Limit)
	}
	if lease.Limit > 0 {
		atHub.recheckAfter(max(lease.UntilRenewal(), PollInterval))
	}
	return facts, nil
}

// confirm renews a hub claim. It returns the claim if that still holds the lock with this token, and otherwise nil.
func (h *hubSnapshot) confirm(ctx context.Context, ref *v1alpha1.ObjectRef, token, revokedToken int64, now time.Time) (*v1alpha1.LockClaim, error) {
	renewed, err := h.Renew(ctx, protocol.NameAtHub(ref), now)
	if err != nil || !protocol.BacksHold(renewed, token, revokedToken) {
		return nil, err
	}
	return renewed, nil
}

// recordWork records a holder's successful work, if there is any, at the hub. It reports false if it must be retried.
func (h *hubSnapshot) recordWork(ctx context.Context, ref *v1alpha1.ObjectRef, work string) (done bool) {
	c := h.Claims[ref.UID]
	recorded := c != nil && lockclaim.IsDone(c)
	if work == "" || recorded {
		return true
	}
	err := h.Err
	if err == nil {
		err = h.MarkDone(ctx, protocol.NameAtHub(ref)) // the claim may not be cached yet
	}
	if err != nil {
		h.recheckAfter(PollInterval)
	}
	return err == nil
}

// addResponse adds the hub's response to a request. A try-lock waits for the response, unless the hub is
// unreachable.
func (w *hubWriter) addResponse(ctx context.Context, lock lockSnapshot, atHub *hubSnapshot, req *protocol.Request, revokedToken int64) error {
	c, response := atHub.Claims[req.Ref.UID], &req.AtHub
	reason := lockclaim.Reason(c)
	w.renewIfDue(ctx, atHub, c)
	switch {
	case errors.Is(atHub.Err, hub.ErrConnecting):
		atHub.note(req, diagnosis.CauseHub, "%v", atHub.Err)
	case atHub.Err != nil:
		atHub.note(req, diagnosis.CauseHubUnavailable, "%v", atHub.Err)
	case reason == v1alpha1.ReasonAlreadyDone:
		response.Done = true
	case lockclaim.HoldsAtHub(c) && lock.State.CheckHubToken(c.Status.FencingToken) != nil:
		response.Token = c.Status.FencingToken // never granted, and a renewal would make the claim's deletion conflict
	case lockclaim.HoldsAtHub(c) && lock.State.CanServe(c, *req):
		now, err := w.server.Time(ctx)
		if err != nil {
			return err
		}
		renewed, err := atHub.confirm(ctx, req.Ref, c.Status.FencingToken, revokedToken, now)
		if err != nil {
			atHub.note(req, diagnosis.CauseHub, "%v", err)
		}
		if renewed != nil {
			atHub.confirmed[req.Ref.UID] = renewed
			response.Token = renewed.Status.FencingToken
			response.HasSlots = renewed.Status.Slot != ""
			response.ConfirmedAt = now
		}
	default:
		atHub.noteClaim(req, lock.Key, c, w.cluster.Clock.Now())
	}
	req.TimedOut = req.TimedOutAtHub(c, atHub.Hub != nil && atHub.Unreachable())
	return nil
}

// noteClaim records the response in a hub claim that has no usable grant, if there is one. The claim may be nil.
func (h *hubSnapshot) noteClaim(r *protocol.Request, lock types.NamespacedName, c *v1alpha1.LockClaim, now time.Time) {
	switch reason, backoff := lockclaim.Reason(c), h.BackoffReason(lock, now); {
	case backoff != nil:
		h.note(r, diagnosis.CauseHubRejected, "%v", backoff)
	case isUnanswered(c, now):
		h.note(r, diagnosis.CauseHubUnavailable, "hub %s has not responded: check the DistLock controller there", h.Name)
	case reason == v1alpha1.ReasonWaiting || reason == v1alpha1.ReasonLockHeld:
		h.note(r, diagnosis.CauseHub, "hub %s reports: %s", h.Name, lockclaim.Condition(c).Message)
	case !slices.Contains([]string{"", v1alpha1.ReasonGranted, v1alpha1.ReasonRevoked, v1alpha1.ReasonLost}, reason): // these are retried
		h.note(r, diagnosis.CauseHubRejected, "hub %s rejects the request of member %s: %s", h.Name, h.Namespace, lockclaim.Condition(c).Message)
	}
}

func (h *hubSnapshot) note(r *protocol.Request, cause diagnosis.Cause, format string, args ...any) {
	h.responses[r.Owner] = diagnosis.Wait{Cause: cause, Text: strings.TrimSuffix(fmt.Sprintf(format, args...), ".")}
}

// renewIfDue renews the hub claim of a waiter, or of a revoked hold that has not ended.
func (w *hubWriter) renewIfDue(ctx context.Context, atHub *hubSnapshot, c *v1alpha1.LockClaim) {
	if c == nil || c.Spec.RenewSeconds == nil || !atHub.Available() {
		return
	}
	atHub.recheckAfter(hubPollInterval)
	if !protocol.ClaimRenewalIsDue(c, atHub.unrenewed[c.UID]) {
		return
	}
	if now, err := w.server.Time(ctx); err == nil {
		_, _ = atHub.Renew(ctx, c.Name, now) // it is tried again soon
	}
}

// confirmHoldAtHub verifies that the hub confirmed a hold after its Job or claim was read. It returns the slots that the
// hub has assigned, separated by commas.
func confirmHoldAtHub(ctx context.Context, server *serverclock.Clock, d *decision, h v1alpha1.Hold) (slots string, err error) {
	if d.Hub.Err != nil {
		return "", ErrStale
	}
	if confirmed := d.Hub.confirmed[h.Ref.UID]; confirmed != nil {
		return confirmed.Status.Slot, nil
	}
	now, err := server.Time(ctx)
	if err != nil {
		return "", err
	}
	renewed, err := d.Hub.confirm(ctx, h.Ref, h.FencingToken, d.requestOf(h.Ref, d.Lock.Spec).RevokedToken, now)
	if renewed == nil {
		return "", staleError{err}
	}
	return renewed.Status.Slot, nil
}
