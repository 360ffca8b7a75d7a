package diagnosis

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// nestedWait is a waiter that keeps other holds: those of a claim's creator, or a multi-lock request's partial holds.
type nestedWait struct {
	waiter v1alpha1.Waiter
	wants  *Usage
	keeps  []keptHold
}

type keptHold struct {
	lock *Usage
	hold v1alpha1.Hold
}

// markCycles finds the waits that can never end, because each needs a hold that another one keeps. A semaphore
// with enough other permits does not block a wait.
func (s *Snapshot) markCycles(all Usages) {
	waits := nestedWaits(all)
	for before := -1; len(waits) != before; {
		before = len(waits)
		kept, wanted := map[*Usage][]v1alpha1.Hold{}, map[*Usage]bool{}
		for _, w := range waits {
			wanted[w.wants] = true
			for _, k := range w.keeps {
				if !slices.ContainsFunc(kept[k.lock], func(h v1alpha1.Hold) bool { return h.Owner == k.hold.Owner }) {
					kept[k.lock] = append(kept[k.lock], k.hold)
				}
			}
		}
		waits = slices.DeleteFunc(waits, func(w nestedWait) bool { // it can end, or only waits behind a cycle
			return !isBlockedBy(w.wants.Lock.Spec, w.waiter, kept[w.wants]) || !slices.ContainsFunc(w.keeps, func(k keptHold) bool { return wanted[k.lock] })
		})
	}
	for len(waits) > 0 {
		waits = markCycle(waits)
	}
}

// markCycle records the waits that are connected to the first one in their locks, and returns the others.
func markCycle(waits []nestedWait) []nestedWait {
	locks, steps := map[*Usage]bool{waits[0].wants: true}, []string{}
	for before := -1; len(waits) != before; {
		before = len(waits)
		waits = slices.DeleteFunc(waits, func(w nestedWait) bool {
			if !locks[w.wants] && !slices.ContainsFunc(w.keeps, func(k keptHold) bool { return locks[k.lock] }) {
				return false
			}
			locks[w.wants] = true
			for _, k := range w.keeps {
				locks[k.lock] = true
				held := k.lock.Key.Name
				if end := k.lock.Attribution(k.hold.Owner, k.hold.Ref).EndTime; end != nil {
					held += " until " + TimeText(end.Time)
				}
				steps = append(steps, fmt.Sprintf("%s holds %s and waits for %s as %s",
					k.lock.Name(k.hold.Owner, k.hold.Ref), held, w.wants.Key.Name, w.wants.Name(w.waiter.Owner, w.waiter.Ref)))
			}
			return true
		})
	}
	for u := range locks {
		u.cycle = steps
	}
	return waits
}

func nestedWaits(all Usages) (waits []nestedWait) {
	byName := sync.OnceValue(all.byName)
	collected := all.partialHolds()
	for _, u := range all {
		if u.Lock == nil {
			continue
		}
		for _, r := range u.requests() {
			if _, holds := u.state().Hold(r.Owner); holds {
				continue
			}
			keeps := slices.Clone(collected[r.Owner])
			if c := u.claims[r.Ref.UID]; c != nil && c.Annotations[v1alpha1.HoldingAnnotation] != "" {
				keeps = append(keeps, keptHolds(byName(), enclosing.OfClaim(c))...)
			}
			if len(keeps) > 0 {
				waits = append(waits, nestedWait{r.Waiter, u, keeps})
			}
		}
	}
	slices.SortFunc(waits, func(a, b nestedWait) int {
		return cmp.Or(cmp.Compare(a.wants.Key.String(), b.wants.Key.String()), cmp.Compare(a.waiter.Ref.Name, b.waiter.Ref.Name))
	})
	return waits
}

// partialHolds returns the holds of multi-lock requests, by owner.
func (all Usages) partialHolds() map[string][]keptHold {
	held := map[string][]keptHold{}
	for _, u := range all.Sorted() {
		for _, h := range u.state().Status.Holders {
			if protocol.DecodeRef(h.Ref).MultiLock && h.RevokeTime == nil {
				held[h.Owner] = append(held[h.Owner], keptHold{u, h})
			}
		}
	}
	return held
}

// byName returns the existing locks of all namespaces by name.
func (all Usages) byName() map[string][]*Usage {
	locks := map[string][]*Usage{}
	for _, u := range all.Sorted() {
		if u.Lock != nil {
			locks[u.Key.Name] = append(locks[u.Key.Name], u)
		}
	}
	return locks
}

func keptHolds(byName map[string][]*Usage, outer enclosing.Holds) (kept []keptHold) {
	for _, name := range slices.Sorted(maps.Keys(outer)) {
		for _, u := range byName[name] {
			for _, h := range u.Lock.Status.Holders {
				if outer.Include(u.Lock, h) {
					kept = append(kept, keptHold{u, h})
				}
			}
		}
	}
	return kept
}

// isBlockedBy reports whether a wait for the lock continues even if all holds but these end.
func isBlockedBy(spec v1alpha1.DistLockSpec, w v1alpha1.Waiter, holds []v1alpha1.Hold) bool {
	best := protocol.State{Spec: v1alpha1.DistLockSpec{Capacity: spec.Permits()}, Status: v1alpha1.DistLockStatus{Holders: holds}}
	_, err := best.Grant(w, time.Time{})
	return errors.Is(err, protocol.ErrHeld)
}

// waitCycle returns the problem of a lock in a wait cycle. It is the same for each of the cycle's locks.
func (u *Usage) waitCycle() []Problem {
	const shown = 8
	if len(u.cycle) == 0 {
		return nil
	}
	steps := strings.Join(u.cycle[:min(len(u.cycle), shown)], "; ")
	if more := len(u.cycle) - shown; more > 0 {
		steps += fmt.Sprintf("; and %d more", more)
	}
	return []Problem{{
		WaitCycle, "Deadlock in namespace " + u.Key.Namespace + ": " + steps,
		remedy.BreakDeadlock.Text(),
	}}
}
