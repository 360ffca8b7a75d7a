package protocol_test

import (
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// referenceGrants is the reference model for grants (rules: order, progress): waiters are granted in order until one doesn't
// fit. Requests over capacity are skipped. Try-locks and requests whose work is done leave, unless they are running.
func referenceGrants(spec v1alpha1.DistLockSpec, st v1alpha1.DistLockStatus, line []protocol.Request) (served []string, waiting []v1alpha1.Waiter, left []protocol.Request) {
	capacity := 1 << 30
	if spec.Capacity != nil {
		capacity = int(*spec.Capacity)
	}
	holds, used, alone := map[string]bool{}, 0, false
	for _, h := range st.Holders {
		holds[h.Owner], used, alone = true, used+int(h.Permits), h.Mode == v1alpha1.Exclusive
	}
	if spec.Slots != nil {
		capacity, used = len(spec.Slots), 0
		for _, held := range st.Slots {
			if holds[held.Owner] && slices.Contains(spec.Slots, held.Name) { // others were removed from spec
				used++
			}
		}
	}
	var sharedWork []string // in progress, or earlier in line
	for _, h := range st.Holders {
		if h.Mode == v1alpha1.Shared {
			sharedWork = append(sharedWork, workOf(h.Owner))
		}
	}
	for _, w := range line {
		impossible := w.Mode == v1alpha1.Shared && int(w.Permits) > capacity
		if w.Mode == v1alpha1.Shared && w.Once != "" && !impossible {
			impossible = !w.Running && slices.Contains(sharedWork, w.Once)
			sharedWork = append(sharedWork, w.Once)
		}
		room := len(holds) == 0 || (w.Mode == v1alpha1.Shared && !alone && used+int(w.Permits) <= capacity && len(holds) < 256)
		free := room && !impossible && len(waiting) == 0 && st.ClosedSeconds == 0
		switch {
		case holds[w.Owner]:
			continue
		case !w.Running && (slices.Contains(st.Done, w.Once) || w.TimedOut && !free):
			left = append(left, w)
			continue
		case impossible:
			continue
		case !free:
			waiting = append(waiting, w.Waiter)
			continue
		}
		holds[w.Owner], used, alone = true, used+int(w.Permits), w.Mode == v1alpha1.Exclusive
		served = append(served, w.Owner)
	}
	return served, waiting, left
}

// remembered computes, without the code under test, which work a lock must remember (rule: once):
// the last n that succeeded.
func remembered(done []string, n int, succeeded []string) []string {
	for _, work := range succeeded {
		if n == 0 || work == "" || slices.Contains(done, work) {
			continue
		}
		if done = append(slices.Clone(done), work); len(done) > n {
			done = done[len(done)-n:]
		}
	}
	return done
}

func withoutHold(st v1alpha1.DistLockStatus, owner string) v1alpha1.DistLockStatus {
	st.Holders = slices.DeleteFunc(slices.Clone(st.Holders), func(h v1alpha1.Hold) bool { return h.Owner == owner })
	return st
}

func requestsOf(ws []v1alpha1.Waiter) (rs []protocol.Request) {
	for _, w := range ws {
		rs = append(rs, protocol.Request{Waiter: w})
	}
	return rs
}
