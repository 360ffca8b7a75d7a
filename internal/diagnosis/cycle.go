package diagnosis

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// nestedWait is a waiting claim whose creator keeps other holds.
type nestedWait struct {
	claim *v1alpha1.LockClaim
	wants *Usage
	keeps []keptHold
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
			return !w.isBlockedBy(kept[w.wants]) || !slices.ContainsFunc(w.keeps, func(k keptHold) bool { return wanted[k.lock] })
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
					k.lock.Name(k.hold.Owner, k.hold.Ref), held, w.wants.Key.Name, w.wants.ObjectName("LockClaim", w.claim)))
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
	var byName map[string][]*Usage
	for _, u := range all {
		for _, c := range u.Claims {
			if _, holds := u.state().Hold(protocol.ClaimOwner(c.UID)); holds || u.Lock == nil || c.Annotations[v1alpha1.HoldingAnnotation] == "" || !protocol.ClaimWaits(c) {
				continue
			}
			if byName == nil {
				byName = all.byName()
			}
			waits = append(waits, nestedWait{c, u, keptHolds(byName, enclosing.OfClaim(c))})
		}
	}
	slices.SortFunc(waits, func(a, b nestedWait) int {
		return cmp.Or(cmp.Compare(a.wants.Key.String(), b.wants.Key.String()), cmp.Compare(a.claim.Name, b.claim.Name))
	})
	return waits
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

// isBlockedBy reports whether the wait continues even if all holds but these end.
func (w nestedWait) isBlockedBy(holds []v1alpha1.Hold) bool {
	spec := w.wants.Lock.Spec
	best := protocol.State{Spec: v1alpha1.DistLockSpec{Capacity: spec.Permits()}, Status: v1alpha1.DistLockStatus{Holders: holds}}
	_, err := best.Grant(protocol.ClaimWaiter(spec, w.claim), time.Time{})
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
		"Stop or revoke one of the holders. To prevent this, acquire the locks in one request, as in kubectl distlock run a,b.",
	}}
}
