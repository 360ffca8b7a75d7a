package tracker

// A waiting claim of a dead client would be granted the lock, and block it for a whole lease. So a client promises to
// renew while it waits, by marking a claim as unconfirmed. This file tracks when each client last created or renewed
// any of its leased claims. One renewal thus covers them all, and a backlog costs no more renewals than one waiter. The
// time since then is the client's silence.

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// clientState is what the leased claims of one client show together, whichever locks they request. It exists for as
// long as one of them does.
type clientState struct {
	claims int
	renews bool      // one of its claims was unconfirmed
	seen   time.Time // when a claim was last created or renewed
}

// leasedClaim is the last observed version of a claim with a lease.
type leasedClaim struct {
	client  types.NamespacedName
	renewal string
}

// clientOf includes the namespace, so that no tenant can speak for another's client.
func clientOf(c *v1alpha1.LockClaim) types.NamespacedName {
	return types.NamespacedName{Namespace: c.Namespace, Name: cmp.Or(c.Spec.Client, string(c.UID))}
}

// ObserveLeasedClaim records a version of a claim with a lease. Call Forget after its deletion.
func (t *Tracker) ObserveLeasedClaim(c *v1alpha1.LockClaim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, known := t.leasedClaims[c.UID]
	now := leasedClaim{client: clientOf(c), renewal: objects.RenewalOf(c)}
	client := t.clients[now.client]
	if !known {
		client.claims++
	}
	if now != before || !client.renews {
		client.seen = t.clock.Now()
	}
	client.renews = client.renews || lockclaim.IsUnconfirmed(c)
	t.leasedClaims[c.UID] = now
	t.clients[now.client] = client
}

// ClientSilence returns the time since a claim's client last created or renewed any leased claim. renews is false if
// the client does not renew its claims, or if this version of the claim has not been observed yet.
func (t *Tracker) ClientSilence(c *v1alpha1.LockClaim) (silence time.Duration, renews bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen, known := t.leasedClaims[c.UID]
	if !known || seen.renewal != objects.RenewalOf(c) {
		return 0, false
	}
	client := t.clients[seen.client]
	return t.since(client.seen), client.renews
}

func (t *Tracker) forgetLeasedClaim(claim types.UID) {
	seen, known := t.leasedClaims[claim]
	if !known {
		return
	}
	delete(t.leasedClaims, claim)
	client := t.clients[seen.client]
	client.claims--
	if client.claims == 0 {
		delete(t.clients, seen.client)
		return
	}
	t.clients[seen.client] = client
}
