package view

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// This file lets a waiter expire the hold of a dead holder, or end a cooldown, without the controller. It runs when a client
// decides on a version. No timestamps of different machines are compared: the client measures on its own monotonic clock for
// how long it has seen a hold without a renewal. It can only have seen a renewal after the holder sent it, so it never counts
// the lease from earlier than the holder does (rule: the holder stops first).

// ExpireOrOpen applies a transition that is due because the lock was observed unchanged for long
// enough: it either expires one hold, which it returns, or ends a cooldown. On a busy lock, it gives the controller
// time to expire the hold, because every waiter would try at once.
func (v *View) ExpireOrOpen(s protocol.State) (protocol.State, *v1alpha1.Hold) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.now()
	var leftToController time.Duration
	if v.route.isThroughClaims(time.Now()) {
		leftToController = expiryWait
	}
	for _, h := range s.Status.Holders {
		seen := v.holds[h.Owner]
		if seen.Token != h.FencingToken || seen.RenewTime != h.RenewTime.UnixMicro() {
			continue // the observation is of another version
		}
		if !protocol.HoldIsStale(h, now.Observed(seen.Changed)-leftToController) {
			continue
		}
		if next, err := s.Expire(h.Owner, h.FencingToken, now.Observed(seen.First), now.Wall); err == nil {
			return next, &h
		}
	}
	seconds := s.Status.ClosedSeconds
	if seconds > 0 && v.cooldown.Token == s.Status.FencingToken && v.cooldown.Seconds == seconds && s.CooldownRemaining(now.Observed(v.cooldown.First)) == 0 {
		return s.EndCooldown(), nil
	}
	return s, nil
}
