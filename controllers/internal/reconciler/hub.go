package reconciler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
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
}

// Available reports whether the lock has a hub that is available.
func (h *hubSnapshot) Available() bool { return h.Hub != nil && h.Err == nil }

// readHub returns this cluster's claims for a hub lock, from the hub's cache.
func (l *loader) readHub(ctx context.Context) (h hubSnapshot) {
	if l.Lock.Spec.Hub == nil {
		return h
	}
	h.responses = map[string]diagnosis.Wait{}
	h.Hub, h.Err = l.hubs.Get(l.Lock.Spec.Hub.Name)
	if h.Hub != nil {
		h.Claims, h.Err = h.Hub.Claims(ctx, l.Key)
	}
	return h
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
func (l *loader) addHubRequests(ctx context.Context) error {
	for uid := range queue.ByUID(l.Hub.Claims) {
		if entry, known := l.index.Find(l.Key, uid); known && !entry.Job.Gone {
			if _, err := l.loadRequest(ctx, entry); err != nil {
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

// renewHolds renews the holders' hub claims, and returns a snapshot with the results.
func (w *hubWriter) renewHolds(ctx context.Context, s snapshot) (snapshot, error) {
	if s.Lock.Spec.Hub == nil {
		return s, nil
	}
	s.Hub.confirmed = map[types.UID]*v1alpha1.LockClaim{}
	s.Hub.stops = map[string]string{}
	s.Observed.Holds = maps.Clone(s.Observed.Holds)
	if s.Hub.Available() {
		s.Hub.unrenewed = w.tracker.ObserveHubClaims(s.Lock.UID, s.Hub.Claims)
	}
	for _, h := range s.Lock.Status.Holders {
		facts := s.Observed.Holds[h.Owner]
		if err := w.renewHold(ctx, &s, h, &facts); err != nil {
			return s, err
		}
		s.Observed.Holds[h.Owner] = facts
	}
	return s, nil
}

// syncWaiters returns a snapshot with the hub's responses to the waiters. It writes before the decision, because only
// the renewal of a claim proves that the hub still grants it.
func (w *hubWriter) syncWaiters(ctx context.Context, s snapshot) (snapshot, error) {
	if s.Lock.Spec.Hub == nil {
		return s, nil
	}
	s.Observed.Requests = slices.Clone(s.Observed.Requests)
	s.Hub.confirmed = maps.Clone(s.Hub.confirmed)
	for i := range s.Observed.Requests {
		waiter := &s.Observed.Requests[i]
		if _, holds := s.State.Hold(waiter.Owner); holds || waiter.Running || waiter.Ineligible || s.requester(waiter.Ref) == nil {
			continue
		}
		s.recheckAfter(hubPollInterval)
		waiter.OnSemaphore = new(s.requester(waiter.Ref).Request(protocol.AnySemaphore()).Waiter)
		if err := w.addResponse(ctx, &s, waiter); err != nil {
			return s, err
		}
	}
	return s, nil
}

// renewHold renews a hold's hub claim, and adds to its facts whether the hub ends it. While the hub is unavailable,
// the hold continues, unless the lock sets a limit.
func (w *hubWriter) renewHold(ctx context.Context, s *snapshot, h v1alpha1.Hold, facts *protocol.HoldFacts) error {
	if queue.KindOf(h.Ref) == queue.Other {
		return nil
	}
	c := s.Hub.Claims[h.Ref.UID]
	if facts.Ended {
		w.recordWork(ctx, s, h.Ref, facts)
		return nil
	}
	if h.RevokeTime != nil { // its pods may still run
		w.renewIfDue(ctx, s, c)
		return nil
	}
	now, err := w.server.Time(ctx)
	if err != nil {
		return err
	}
	lease := s.State.HubLeaseOf(h, facts.Unchanged, now)
	if s.Hub.Err == nil && (!protocol.BacksHold(c, h.FencingToken, s.requestOf(h.Ref, s.Lock.Spec).RevokedToken) || lease.RenewalIsDue()) {
		renewed, err := renewHubClaim(ctx, s, h.Ref, h.FencingToken, now)
		s.Hub.confirmed[h.Ref.UID] = renewed
		switch {
		case err != nil:
			s.Hub.Err = err
		case renewed != nil && lease.RenewalIsDue(): // storing every confirmation would wake this lock in a loop
			facts.RenewedAtHub = now
			lease.Age = 0
		case renewed == nil:
			facts.MustStop = true
			s.Hub.stops[h.Owner] = fmt.Sprintf("hub %s no longer confirms the hold", s.Hub.Name)
		}
	}
	if lease.HasExpired() {
		facts.MustStop = true
		s.Hub.stops[h.Owner] = fmt.Sprintf("this cluster has not reached hub %s for %s", s.Lock.Spec.Hub.Name, lease.Limit)
	}
	if lease.Limit > 0 {
		s.recheckAfter(max(lease.UntilRenewal(), PollInterval))
	}
	return nil
}

// renewHubClaim renews a hub claim. It returns the claim if that still holds the lock with this token, and otherwise nil.
func renewHubClaim(ctx context.Context, s *snapshot, ref *v1alpha1.ObjectRef, token int64, now time.Time) (*v1alpha1.LockClaim, error) {
	renewed, err := s.Hub.Renew(ctx, protocol.NameAtHub(ref), now)
	if err != nil || !protocol.BacksHold(renewed, token, s.requestOf(ref, s.Lock.Spec).RevokedToken) {
		return nil, err
	}
	return renewed, nil
}

// recordWork records successful work at the hub. The local hold is kept until that succeeds.
func (w *hubWriter) recordWork(ctx context.Context, s *snapshot, ref *v1alpha1.ObjectRef, facts *protocol.HoldFacts) {
	c := s.Hub.Claims[ref.UID]
	recorded := c != nil && protocol.ClaimIsDone(c)
	if facts.Done == "" || recorded {
		return
	}
	err := s.Hub.Err
	if err == nil {
		err = s.Hub.MarkDone(ctx, protocol.NameAtHub(ref)) // the claim may not be cached yet
	}
	if err != nil {
		facts.Ended = false
		s.recheckAfter(PollInterval)
	}
}

// addResponse adds the hub's response to a request. A try-lock waits for the response, unless the hub is
// unreachable.
func (w *hubWriter) addResponse(ctx context.Context, s *snapshot, request *protocol.Request) error {
	c, response := s.Hub.Claims[request.Ref.UID], &request.AtHub
	reason := reasonOf(c)
	w.renewIfDue(ctx, s, c)
	switch {
	case errors.Is(s.Hub.Err, hub.ErrConnecting):
		s.Hub.note(request, diagnosis.CauseHub, "%v", s.Hub.Err)
	case s.Hub.Err != nil:
		s.Hub.note(request, diagnosis.CauseHubUnavailable, "%v", s.Hub.Err)
	case reason == v1alpha1.ReasonAlreadyDone:
		response.Done = true
	case protocol.HoldsAtHub(c) && s.State.CheckHubToken(c.Status.FencingToken) != nil:
		response.Token = c.Status.FencingToken // never granted, and a renewal would make the claim's deletion conflict
	case protocol.HoldsAtHub(c) && s.State.CanServe(c, *request):
		now, err := w.server.Time(ctx)
		if err != nil {
			return err
		}
		renewed, err := renewHubClaim(ctx, s, request.Ref, c.Status.FencingToken, now)
		if err != nil {
			s.Hub.note(request, diagnosis.CauseHub, "%v", err)
		}
		if renewed != nil {
			s.Hub.confirmed[request.Ref.UID] = renewed
			response.Token = renewed.Status.FencingToken
			response.HasSlots = renewed.Status.Slot != ""
			response.ConfirmedAt = now
		}
	default:
		s.Hub.noteClaim(request, s.Key, c, w.cluster.Clock.Now())
	}
	request.TimedOut = request.TimedOutAtHub(c, s.Hub.Hub != nil && s.Hub.Unreachable())
	return nil
}

// noteClaim records the response in a hub claim that has no usable grant, if there is one. The claim may be nil.
func (h *hubSnapshot) noteClaim(r *protocol.Request, lock types.NamespacedName, c *v1alpha1.LockClaim, now time.Time) {
	switch reason, backoff := reasonOf(c), h.BackoffReason(lock, now); {
	case backoff != nil:
		h.note(r, diagnosis.CauseHubRejected, "%v", backoff)
	case isUnanswered(c, now):
		h.note(r, diagnosis.CauseHubUnavailable, "hub %s has not responded: check the DistLock controller there", h.Name)
	case reason == v1alpha1.ReasonWaiting || reason == v1alpha1.ReasonLockHeld:
		h.note(r, diagnosis.CauseHub, "hub %s reports: %s", h.Name, messageOf(c))
	case !slices.Contains([]string{"", v1alpha1.ReasonGranted, v1alpha1.ReasonRevoked, v1alpha1.ReasonLost}, reason): // these are retried
		h.note(r, diagnosis.CauseHubRejected, "hub %s rejects the request of member %s: %s", h.Name, h.Namespace, messageOf(c))
	}
}

func (h *hubSnapshot) note(r *protocol.Request, cause diagnosis.Cause, format string, args ...any) {
	h.responses[r.Owner] = diagnosis.Wait{Cause: cause, Text: strings.TrimSuffix(fmt.Sprintf(format, args...), ".")}
}

// renewIfDue renews the hub claim of a waiter, or of a revoked hold that has not ended.
func (w *hubWriter) renewIfDue(ctx context.Context, s *snapshot, c *v1alpha1.LockClaim) {
	if c == nil || c.Spec.RenewSeconds == nil || !s.Hub.Available() {
		return
	}
	s.recheckAfter(hubPollInterval)
	if !protocol.ClaimRenewalIsDue(c, s.Hub.unrenewed[c.UID]) {
		return
	}
	if now, err := w.server.Time(ctx); err == nil {
		_, _ = s.Hub.Renew(ctx, c.Name, now) // it is tried again soon
	}
}

func reasonOf(c *v1alpha1.LockClaim) string {
	if c == nil {
		return ""
	}
	return objects.ClaimReason(c)
}

// messageOf returns the message of a claim that has a Granted condition.
func messageOf(c *v1alpha1.LockClaim) string {
	return meta.FindStatusCondition(c.Status.Conditions, v1alpha1.GrantedCondition).Message
}

// confirmHoldAtHub returns the slots of a hold, separated by commas. For a hub lock, it verifies that the hub
// confirmed the hold after the Job or claim was read.
func confirmHoldAtHub(ctx context.Context, server *serverclock.Clock, d *decision, h v1alpha1.Hold) (slots string, err error) {
	if d.Lock.Spec.Hub == nil {
		return protocol.SlotsOf(d.Stored.Status, h.Owner), nil
	}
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
	renewed, err := renewHubClaim(ctx, &d.snapshot, h.Ref, h.FencingToken, now)
	if renewed == nil {
		return "", staleError{err}
	}
	return renewed.Status.Slot, nil
}
