package gather

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// lookAtHubAgain is how long until a lock that somebody waits for is looked at again, if it lives in a
// hub. The hub may stop answering, and people should know.
const lookAtHubAgain = 10 * time.Second

// hubIsLate is how long a hub may take to answer a new claim. If it takes longer, people are told. The age of
// the claim is by two clocks, so this is not exact.
const hubIsLate = 10 * time.Second

// isUnanswered reports whether the hub's controller should have answered a claim by now.
func isUnanswered(c *v1alpha1.LockClaim, now time.Time) bool {
	return c != nil && len(c.Status.Conditions) == 0 && now.Sub(c.CreationTimestamp.Time) > hubIsLate
}

// AtHub is what the hub shows of a lock that lives there.
type AtHub struct {
	*hub.Hub                                    // nil: the lock lives here, or there is no such hub
	Trouble   error                             // why the hub can't be asked; nil: it can
	Claims    map[types.UID]*v1alpha1.LockClaim // by the Job or claim here for which it stands
	proven    map[types.UID]*v1alpha1.LockClaim // those that the hub has shown to hold the lock since they were read
	unrenewed map[types.UID]time.Duration       // by UID at the hub: the time since the last renewal
	stops     map[string]string                 // by holder: why the hub makes it stop
}

// WhyStopped returns why a holder has to stop because of the hub, or "" if it has not.
func (h *AtHub) WhyStopped(owner string) string { return h.stops[owner] }

// Answers reports whether the lock lives in a hub that can be asked.
func (h *AtHub) Answers() bool { return h.Hub != nil && h.Trouble == nil }

// needsAttention reports whether a request gets no response from the hub, or one that needs attention.
func (h *AtHub) needsAttention(lock types.NamespacedName, r protocol.Request, now time.Time) bool {
	return isUnanswered(h.Claims[r.Ref.UID], now) || h.Trouble != nil && !errors.Is(h.Trouble, hub.ErrNew) || h.Rejects(lock, r, now)
}

// Rejects reports whether the hub responds, but not with a usable grant or a queue position.
func (h *AtHub) Rejects(lock types.NamespacedName, r protocol.Request, now time.Time) bool {
	reason := reasonOf(h.Claims[r.Ref.UID])
	return h.Answers() && (h.BackoffReason(lock, now) != nil || reason != "" && reason != v1alpha1.ReasonWaiting && reason != v1alpha1.ReasonGranted)
}

// HubHasReachedLocalToken reports whether a claim proves that the hub's next token is usable here.
func (g *Facts) HubHasReachedLocalToken() bool {
	for _, c := range g.AtHub.Claims {
		if c.Status.FencingToken >= g.State.Status.FencingToken {
			return true
		}
	}
	return false
}

// gatherHub reads what the hub shows, if the lock lives in one.
func (r *Reader) gatherHub(ctx context.Context, g *Facts) {
	if g.Lock.Spec.Hub == nil || g.State.Missing {
		return
	}
	g.AtHub.proven, g.AtHub.stops = map[types.UID]*v1alpha1.LockClaim{}, map[string]string{}
	if g.AtHub.Hub, g.AtHub.Trouble = r.Hubs.Of(g.Lock.Spec.Hub.Name); g.AtHub.Hub != nil {
		g.AtHub.Claims, g.AtHub.Trouble = g.AtHub.Hub.Claims(ctx, g.Key)
	}
	if g.AtHub.Answers() {
		g.AtHub.unrenewed = r.Seen.ObserveHubClaims(g.Lock.UID, g.AtHub.Claims)
	}
}

// HeldFrom returns the locks of a hub that somebody in this cluster holds.
func (r *Reader) HeldFrom(ctx context.Context, name string) (held []types.NamespacedName) {
	var locks v1alpha1.DistLockList
	if err := r.Client.List(ctx, &locks, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return nil // the cache is not there yet, and will show all locks when it is
	}
	for i := range locks.Items {
		if l := &locks.Items[i]; l.Spec.Hub != nil && l.Spec.Hub.Name == name && len(l.Status.Holders) > 0 {
			held = append(held, client.ObjectKeyFromObject(l))
		}
	}
	return held
}

// judgeAtHub finds out whether a hold has to end because of the hub. While the hub can't be asked, the
// holder goes on, unless the lock says for how long at most.
func (r *Reader) judgeAtHub(ctx context.Context, g *Facts, h v1alpha1.Hold, facts *protocol.HoldFacts) error {
	if g.Lock.Spec.Hub == nil || queue.KindOf(h.Ref) == queue.Other {
		return nil
	}
	c := g.AtHub.Claims[h.Ref.UID]
	if facts.Ended {
		r.tellHubDone(ctx, g, h.Ref, facts)
		return nil
	}
	if h.RevokeTime != nil { // its pods may still run
		r.renewIfDue(ctx, g, c)
		return nil
	}
	now, err := r.Server.Time(ctx)
	if err != nil {
		return err
	}
	lease := g.State.HubLeaseOf(h, facts.Unchanged, now)
	if g.AtHub.Trouble == nil && (!protocol.BacksHold(c, h.FencingToken, g.requestOf(h.Ref).RevokedToken) || lease.RenewalIsDue()) {
		switch held, err := r.askHub(ctx, g, h.Ref, h.FencingToken, now); {
		case err != nil:
			g.AtHub.Trouble = err
		case held && lease.RenewalIsDue(): // storing every confirmation would wake this lock in a loop
			facts.RenewedAtHub, lease.Age = now, 0
		case !held:
			facts.MustStop = true
			g.AtHub.stops[h.Owner] = fmt.Sprintf("hub %s no longer confirms the hold", g.AtHub.Name)
		}
	}
	if lease.HasExpired() {
		facts.MustStop = true
		g.AtHub.stops[h.Owner] = fmt.Sprintf("this cluster has not reached hub %s for %s", g.Lock.Spec.Hub.Name, lease.Limit)
	}
	if lease.Limit > 0 {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, max(lease.UntilRenewal(), UnwatchedPause))
	}
	return nil
}

// askHub renews a hub claim, and reports whether it still holds the lock with this token.
func (r *Reader) askHub(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef, token int64, now time.Time) (held bool, err error) {
	live, err := g.AtHub.Renew(ctx, protocol.NameAtHub(ref), now)
	if err != nil || !protocol.BacksHold(live, token, g.requestOf(ref).RevokedToken) {
		return false, err
	}
	g.AtHub.proven[ref.UID] = live
	return true, nil
}

// tellHubDone tells the hub which work has succeeded, before the hold here ends. The hold stays until
// the hub knows.
func (r *Reader) tellHubDone(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef, facts *protocol.HoldFacts) {
	if c := g.AtHub.Claims[ref.UID]; facts.Done == "" || c != nil && protocol.ClaimIsDone(c) {
		return
	}
	err := g.AtHub.Trouble
	if err == nil {
		err = g.AtHub.Done(ctx, protocol.NameAtHub(ref)) // the watch may not have shown the claim
	}
	if err != nil {
		facts.Ended = false
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
	}
}

// addAtHub makes the requests of those that have a claim at the hub, whatever their place here: the hub
// may have granted them the lock.
func (rs *requestMaker) addAtHub(ctx context.Context) error {
	for uid := range queue.ByUID(rs.g.AtHub.Claims) {
		if a, known := rs.Contenders.Find(rs.g.Key, uid); known {
			if _, err := rs.requestOf(ctx, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// addAnswers adds to the requests what the hub says.
func (rs *requestMaker) addAnswers(ctx context.Context) error {
	if rs.g.Lock.Spec.Hub == nil || rs.g.State.Missing {
		return nil
	}
	for _, request := range queue.ByUID(rs.made) {
		if request == nil || request.Running || request.Barred {
			continue
		}
		if _, holds := rs.g.State.Hold(request.Owner); holds {
			continue
		}
		rs.g.LookAgainIn = protocol.Soonest(rs.g.LookAgainIn, lookAtHubAgain)
		request.OnSemaphore = new(rs.g.requester(request.Ref).Request(protocol.AnySemaphore()).Waiter)
		if err := rs.addAnswer(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

// addAnswer adds to a request what the hub says. One that skips a lock that is held has to wait for
// that, unless the hub is away.
func (rs *requestMaker) addAnswer(ctx context.Context, request *protocol.Request) error {
	g, c, answer := rs.g, rs.g.AtHub.Claims[request.Ref.UID], &request.AtHub
	reason := reasonOf(c)
	rs.renewIfDue(ctx, g, c)
	switch {
	case g.AtHub.Trouble != nil:
		answer.Why = g.AtHub.Trouble.Error()
	case reason == v1alpha1.ReasonAlreadyDone:
		answer.Done = true
	case protocol.HoldsAtHub(c) && g.State.CheckHubToken(c.Status.FencingToken) != nil:
		answer.Token = c.Status.FencingToken // never granted, and a renewal would make the claim's deletion conflict
	case protocol.HoldsAtHub(c) && g.State.CanServe(c, *request):
		now, err := rs.Server.Time(ctx)
		if err != nil {
			return err
		}
		held, err := rs.askHub(ctx, g, request.Ref, c.Status.FencingToken, now)
		if err != nil {
			answer.Why = err.Error()
		}
		if held {
			status := g.AtHub.proven[request.Ref.UID].Status
			answer.Token, answer.HasSlots, answer.Proven = status.FencingToken, status.Slot != "", now
		}
	default:
		answer.Why = g.AtHub.whyWaiting(g.Key, c, rs.Clock.Now())
	}
	request.GivesUp = request.GivesUpAtHub(c, g.AtHub.Hub != nil && g.AtHub.IsAway())
	return nil
}

// whyWaiting explains why a hub claim, which may be nil, has no usable grant. It returns "" if the
// hub has yet to respond.
func (h *AtHub) whyWaiting(lock types.NamespacedName, c *v1alpha1.LockClaim, now time.Time) string {
	switch reason, backoff := reasonOf(c), h.BackoffReason(lock, now); {
	case backoff != nil:
		return backoff.Error()
	case isUnanswered(c, now):
		return fmt.Sprintf("hub %s has not responded: check the DistLock controller there", h.Name)
	case reason == v1alpha1.ReasonWaiting || reason == v1alpha1.ReasonLockHeld:
		return fmt.Sprintf("hub %s reports: %s", h.Name, messageOf(c))
	case reason != "" && reason != v1alpha1.ReasonRevoked && reason != v1alpha1.ReasonLost: // these are retried
		return fmt.Sprintf("hub %s rejects the request of member %s: %s", h.Name, h.Namespace, messageOf(c))
	}
	return ""
}

// renewIfDue renews the claim of somebody who waits, or whose hold was revoked and has yet to end.
func (r *Reader) renewIfDue(ctx context.Context, g *Facts, c *v1alpha1.LockClaim) {
	if c == nil || c.Spec.RenewSeconds == nil || !g.AtHub.Answers() {
		return
	}
	g.LookAgainIn = protocol.Soonest(g.LookAgainIn, lookAtHubAgain)
	if !protocol.ClaimRenewalIsDue(c, g.AtHub.unrenewed[c.UID]) {
		return
	}
	if now, err := r.Server.Time(ctx); err == nil {
		_, _ = g.AtHub.Renew(ctx, c.Name, now) // it is tried again soon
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

// ProveAtHub returns the slots of a hold, separated by commas. If the lock lives in a hub, it makes sure
// that the hub has shown the hold after the Job or claim was read.
func (r *Reader) ProveAtHub(ctx context.Context, g *Facts, h v1alpha1.Hold) (slots string, err error) {
	if g.Lock.Spec.Hub == nil {
		return protocol.SlotsOf(g.Lock.Status, h.Owner), nil
	}
	if g.AtHub.Trouble != nil {
		return "", ErrChanged
	}
	if g.AtHub.proven[h.Ref.UID] == nil {
		now, err := r.Server.Time(ctx)
		if err != nil {
			return "", err
		}
		if held, err := r.askHub(ctx, g, h.Ref, h.FencingToken, now); err != nil || !held {
			return "", errors.Join(ErrChanged, err)
		}
	}
	return g.AtHub.proven[h.Ref.UID].Status.Slot, nil
}

// UserOfHubClaim reads the Job or claim that a hub claim represents from the API server.
func (r *Reader) UserOfHubClaim(ctx context.Context, lock types.NamespacedName, c *v1alpha1.LockClaim) (objects.Requester, protocol.HubClaimUser, error) {
	ref, namespace := protocol.StandsFor(c)
	requester, err := r.liveRequester(ctx, ref, namespace)
	if requester == nil {
		return nil, protocol.HubClaimUser{}, err
	}
	user := protocol.HubClaimUser{Waiting: requester.AwaitsStart(), RevokedToken: requester.Request(v1alpha1.DistLockSpec{}).RevokedToken}
	if job, ok := requester.(objects.Job); ok {
		f := objects.FactsOf(job.Job)
		canStart, suspended := f.CanStart(), f.Suspended
		user.Waiting = canStart && suspended
		user.Running = canStart && !suspended && slices.Contains(job.Locks(), lock)
	}
	return requester, user, nil
}
