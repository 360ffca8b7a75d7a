package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// stateTime is how long it may take to find out who holds a lock. That is only for people.
const stateTime = 5 * time.Second

func tokenText(h v1alpha1.Hold) string { return strconv.FormatInt(h.FencingToken, 10) }

// holder and lockState describe a lock without reading the objects that name it.
func holder(l *v1alpha1.DistLock) string    { return inspect.Holders(&diagnosis.Usage{Lock: l}) }
func lockState(l *v1alpha1.DistLock) string { return inspect.State(&diagnosis.Usage{Lock: l}) }

// blockerOf returns what is unusual about a lock's first hold, or "" if nothing is or it can't be read.
func (c *cluster) blockerOf(ctx context.Context, l *v1alpha1.DistLock) string {
	if len(l.Status.Holders) == 0 {
		return ""
	}
	h, blocker, _ := c.quietInspector().Blocker(ctx, l.Namespace, l.Status.Holders[0])
	if blocker.Reason == diagnosis.ForPause {
		return diagnosis.PauseText(h.Claim)
	}
	return blocker.Detail
}

// stateNow is the lockState of a lock that was not to be had.
func (c *cluster) stateNow(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, stateTime)
	defer cancel()
	if protocol.IsMultiLock(name) {
		var states []string
		for _, one := range protocol.LockNames(name) {
			states = append(states, one+" is "+c.stateNow(ctx, one))
		}
		return "not free at the same time: " + strings.Join(states, "; ")
	}
	l, err := c.lock(ctx, name)
	if err != nil {
		return fmt.Sprintf("not free; its holder cannot be read: %v", err)
	}
	if pauses, _ := c.pausesOf(ctx, name); len(pauses) > 0 {
		return printable.Line(diagnosis.PauseText(pauses[0]))
	}
	return printable.Line(strings.TrimSuffix(lockState(l)+"; "+c.blockerOf(ctx, l), "; "))
}

func revoked(h v1alpha1.Hold) string {
	if h.RevokeTime == nil {
		return "no"
	}
	return inspect.Relative(h.RevokeTime.Time)
}

func owners(l *v1alpha1.DistLock) string {
	all := make([]string, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		all = append(all, h.Owner)
	}
	return orNone(strings.Join(all, ","))
}

// holderNames returns for each holder the shortest name that matches only that holder.
func holderNames(u *diagnosis.Usage) []string {
	holds := u.Lock.Status.Holders
	names := make([]string, len(holds))
	for i, h := range holds {
		for _, names[i] = range []string{u.Name(h.Owner, h.Ref), qualifiedName(u, h), h.Owner} {
			if !slices.ContainsFunc(holds, func(other v1alpha1.Hold) bool { return other.Owner != h.Owner && isMeant(u, names[i], other) }) {
				break
			}
		}
	}
	return names
}

// qualifiedName returns KIND/NAMESPACE/NAME, or the owner of a hold without an object.
func qualifiedName(u *diagnosis.Usage, h v1alpha1.Hold) string {
	if h.Ref == nil {
		return h.Owner
	}
	return h.Ref.Kind + "/" + protocol.NamespaceOf(h.Ref, u.Key.Namespace) + "/" + h.Ref.Name
}
