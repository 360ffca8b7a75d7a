package protocol_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// world is a lock and its writers. Each writer decides from the version that it last read. The server checks exclusion
// and fencing on every write, and line is the expected queue order.
type world struct {
	*server
	views        [4]protocol.State
	waiters      []protocol.Request // the waiters in arrival order
	serverSecond int                // the API server's clock; in each second, one request joins
	names        int
	ended        []string // the work that succeeds under the holds that the next write ends
}

// The invariants hold for any sequence of actions.
func TestInvariants_RandomHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{server: newServer(drawVersion(t), drawSpec(t))}
		for i := range w.views {
			w.views[i] = w.read()
		}
		t.Repeat(map[string]func(*rapid.T){
			"read":        func(t *rapid.T) { w.views[w.actor(t)] = w.read() },
			"elsewhere":   func(*rapid.T) { w.writeElsewhere() },
			"spec":        w.changeSpec,
			"make again":  func(*rapid.T) { w.deleteAndCreate() },
			"raise":       w.raise,
			"arrive":      w.arrive,
			"leave":       w.leave,
			"give up":     w.giveUp,
			"run ungated": w.runUngated,
			"acquire":     w.acquire,
			"renew": w.onHold(func(s protocol.State, h v1alpha1.Hold, now time.Time) (protocol.State, error) {
				return s.Renew(h.Owner, h.FencingToken, now)
			}),
			"bind to a session": w.onHold(func(s protocol.State, h v1alpha1.Hold, now time.Time) (protocol.State, error) {
				return s.BindToSession(h.Owner, h.FencingToken, v1alpha1.ObjectRef{Kind: "DistLock", Name: "session"}, now)
			}),
			"revoke": w.onHold(func(s protocol.State, h v1alpha1.Hold, now time.Time) (protocol.State, error) {
				return s.Revoke(h.Owner, now)
			}),
			"release":     w.release,
			"expire":      w.expire,
			"open":        w.endCooldown,
			"control":     w.reconcile,
			"control too": w.reconcile,
		})
	})
}

// drawVersion returns a cluster's first resourceVersion. On some clusters it is a time in
// nanoseconds.
func drawVersion(t *rapid.T) int64 {
	return rapid.Int64Range(1, 50).Draw(t, "version") + rapid.SampledFrom([]int64{0, 1<<53 - 60, 1766e15}).Draw(t, "above")
}

func drawSpec(t *rapid.T) v1alpha1.DistLockSpec {
	spec := v1alpha1.DistLockSpec{
		MinHoldSeconds:   rapid.SampledFrom([]int32{0, 0, 5}).Draw(t, "minHoldSeconds"),
		LockDelaySeconds: rapid.SampledFrom([]int32{0, 0, 3}).Draw(t, "lockDelaySeconds"),
		Remember:         rapid.SampledFrom([]int32{0, 1, 3}).Draw(t, "remember"),
	}
	switch rapid.IntRange(0, 3).Draw(t, "kind") {
	case 0:
		spec.Capacity = new(rapid.Int32Range(1, 5).Draw(t, "capacity"))
	case 1:
		spec.Slots = []string{"red", "blue", "green", "white"}[rapid.IntRange(0, 3).Draw(t, "first slot"):]
	}
	return spec
}

// changeSpec changes the lock's spec. The API server rejects adding or removing slots or remember while the lock is
// held.
func (w *world) changeSpec(t *rapid.T) {
	spec := drawSpec(t)
	same := (spec.Slots == nil) == (w.lock.Spec.Slots == nil) && (spec.Remember == 0) == (w.lock.Spec.Remember == 0)
	if len(w.lock.Status.Holders) == 0 || same {
		w.setSpec(spec)
	}
}

func (w *world) actor(t *rapid.T) int { return rapid.IntRange(0, len(w.views)-1).Draw(t, "actor") }

func (w *world) clock(t *rapid.T) time.Time {
	return noon.Add(time.Duration(rapid.IntRange(-3, 3).Draw(t, "clock")) * time.Second)
}

func (w *world) drawWaiter(t *rapid.T) v1alpha1.Waiter {
	w.names++
	waiter := exclusive(fmt.Sprint("w", w.names))
	if rapid.Bool().Draw(t, "shared") {
		waiter = shared(waiter.Owner, rapid.Int32Range(1, 3).Draw(t, "permits"))
	}
	if rapid.Bool().Draw(t, "bound") {
		waiter = bound(waiter)
	}
	return waiter
}

func (w *world) arrive(t *rapid.T) {
	for range rapid.SampledFrom([]int{1, 1, 2, 3, 12, 40}).Draw(t, "how many") {
		w.enqueue(w.drawWaiter(t))
	}
}

func (w *world) enqueue(waiter v1alpha1.Waiter) {
	w.serverSecond++
	w.waiters = append(w.waiters, protocol.Request{Waiter: waiter, Since: noon.Add(time.Duration(w.serverSecond) * time.Second), Once: workOf(waiter.Owner)})
}

// workOf returns an owner's run-once work. Every second owner has some, and several owners share each name.
func workOf(owner string) string {
	last := owner[len(owner)-1]
	if last%2 == 0 {
		return ""
	}
	return "work-" + string(last)
}

// giveUp makes a waiter time out. It leaves the queue when a controller sees that.
func (w *world) giveUp(t *rapid.T) {
	if len(w.waiters) > 0 {
		w.waiters[rapid.IntRange(0, len(w.waiters)-1).Draw(t, "who")].TimedOut = true
	}
}

// leave deletes a waiter.
func (w *world) leave(t *rapid.T) {
	if len(w.waiters) > 0 {
		i := rapid.IntRange(0, len(w.waiters)-1).Draw(t, "who")
		w.waiters = slices.Delete(w.waiters, i, i+1)
	}
}

func (w *world) runUngated(t *rapid.T) {
	if len(w.waiters) > 0 {
		r := &w.waiters[rapid.IntRange(0, len(w.waiters)-1).Draw(t, "who")]
		r.Running = !r.Running
	}
}

// acquire is a direct attempt by a new client, or by a waiter out of turn.
func (w *world) acquire(t *rapid.T) {
	i, waiter := w.actor(t), w.drawWaiter(t)
	if len(w.waiters) > 0 && rapid.Bool().Draw(t, "one that waits") {
		waiter = rapid.SampledFrom(w.waiters).Draw(t, "who").Waiter
	}
	before := w.views[i]
	next, err := before.Acquire(waiter, w.clock(t))
	line := before.Status.Queue
	if !slices.ContainsFunc(line, func(q v1alpha1.Waiter) bool { return q.Owner == waiter.Owner }) {
		line = append(slices.Clone(line), waiter)
	}
	served, _, _ := referenceGrants(before.Spec, before.Status, requestsOf(line))
	_, holds := before.Hold(waiter.Owner)
	c := before.Spec.Permits() // a Job that runs without the lock is stored with at most this many permits
	impossible := c != nil && waiter.Mode == v1alpha1.Shared && waiter.Permits > *c
	if want := holds || !impossible && slices.Contains(served, waiter.Owner); (err == nil) != want {
		t.Fatalf("%s acquires %s: error %v; the order is %v", waiter.Owner, show(before.Status), err, served)
	}
	if err == nil && w.write(t, i, next) && !holds {
		w.expectGranted(t, before.Status, served)
	}
}

func (w *world) onHold(f func(protocol.State, v1alpha1.Hold, time.Time) (protocol.State, error)) func(*rapid.T) {
	return func(t *rapid.T) {
		i := w.actor(t)
		if h, ok := drawHoldOf(t, w.views[i]); ok {
			if next, err := f(w.views[i], h, w.clock(t)); err == nil {
				w.write(t, i, next)
			}
		}
	}
}

func drawHoldOf(t *rapid.T, s protocol.State) (v1alpha1.Hold, bool) {
	if len(s.Status.Holders) == 0 {
		return v1alpha1.Hold{}, false
	}
	return rapid.SampledFrom(s.Status.Holders).Draw(t, "hold"), true
}

func (w *world) expire(t *rapid.T) { w.endHold(t, protocol.State.Expire) }

// release ends a hold. The holder may have succeeded.
func (w *world) release(t *rapid.T) {
	succeeded := rapid.Bool().Draw(t, "succeeded")
	w.endHold(t, func(s protocol.State, owner string, token int64, heldFor time.Duration, now time.Time) (protocol.State, error) {
		next, err := s.Release(owner, token, heldFor, now)
		if err == nil && succeeded {
			w.ended = []string{workOf(owner)}
			next = next.Remember(workOf(owner))
		}
		return next, err
	})
}

// endHold ends a hold that an actor knows of, possibly with an outdated token. It checks that no other hold ends, and
// that the stored queue is served.
func (w *world) endHold(t *rapid.T, f func(protocol.State, string, int64, time.Duration, time.Time) (protocol.State, error)) {
	i := w.actor(t)
	h, ok := drawHoldOf(t, w.views[w.actor(t)])
	if !ok {
		return
	}
	before := w.views[i]
	heldFor := time.Duration(rapid.IntRange(0, 10).Draw(t, "held for")) * time.Second
	next, err := f(before, h.Owner, h.FencingToken, heldFor, w.clock(t))
	if now, holds := before.Hold(h.Owner); (err == nil) != (holds && now.FencingToken == h.FencingToken) {
		t.Fatalf("ending %s=%d in %s: error %v", h.Owner, h.FencingToken, show(before.Status), err)
	}
	if err == nil && w.write(t, i, next) {
		rest := withoutHold(before.Status, h.Owner)
		rest.ClosedSeconds = w.lock.Status.ClosedSeconds
		served, _, _ := referenceGrants(before.Spec, rest, requestsOf(before.Status.Queue))
		w.expectGranted(t, rest, served)
		if h.RevokeTime != nil && h.LeaseDurationSeconds == nil { // a revoked Job waits again
			w.enqueue(v1alpha1.Waiter{Owner: h.Owner, Mode: h.Mode, Permits: h.Permits})
		}
	}
}

// deleteAndCreate deletes the lock and creates it again. It does nothing if a token was
// raised above the server's versions, because tokens would then fall.
func (w *world) deleteAndCreate() {
	if w.validate.highest <= w.version {
		spec := w.lock.Spec
		w.delete()
		w.create(spec)
	}
}

// raise raises the token, as an administrator does after a restore from a backup.
func (w *world) raise(t *rapid.T) {
	i := w.actor(t)
	next := w.views[i]
	next.Status.FencingToken = max(next.Status.FencingToken, w.version) + rapid.Int64Range(1, 9).Draw(t, "by")
	w.validate.raised = true
	w.write(t, i, next)
}

func (w *world) endCooldown(t *rapid.T) {
	i := w.actor(t)
	w.write(t, i, w.views[i].EndCooldown())
}

// reconcile is a controller's decision, with exact knowledge of the waiters and random facts about the holds.
func (w *world) reconcile(t *rapid.T) {
	i := w.actor(t)
	before := w.views[i]
	o := protocol.Observed{Holds: map[string]protocol.HoldFacts{}, CooldownAge: rapid.SampledFrom([]time.Duration{0, time.Hour}).Draw(t, "closed for")}
	for _, h := range before.Status.Holders {
		f := protocol.HoldFacts{
			Unchanged: rapid.SampledFrom([]time.Duration{0, 16500*time.Millisecond - 1, 16500 * time.Millisecond}).Draw(t, "unchanged"),
			Held:      time.Duration(rapid.IntRange(0, 9).Draw(t, "held")) * time.Second,
			Ended:     rapid.IntRange(0, 3).Draw(t, "ended") == 0,
			MustStop:  rapid.SampledFrom([]v1alpha1.RevokeReason{v1alpha1.RevokedForJob, "", "", ""}).Draw(t, "must stop"),
			Claimed:   rapid.Bool().Draw(t, "claimed"),
			Done:      rapid.SampledFrom([]string{"", workOf(h.Owner)}).Draw(t, "done"),
		}
		f.Work = workOf(h.Owner)
		f.SessionEnded = protocol.InSession(h) && rapid.Bool().Draw(t, "session over")
		if o.Holds[h.Owner] = f; f.Ended && !f.Claimed {
			w.ended = append(w.ended, f.Done)
		}
	}
	line := slices.Clone(w.waiters)
	cut := rapid.IntRange(0, len(line)).Draw(t, "listed from")
	o.Requests = slices.Concat(line[cut:], line[:cut])
	next, e := protocol.Decide(before, o, w.clock(t))
	if w.write(t, i, next) {
		w.checkDecision(t, before, o, line, e)
	}
}

// checkDecision checks the invariants after a decision, whether or not it needed a write.
func (w *world) checkDecision(t *rapid.T, before protocol.State, o protocol.Observed, line []protocol.Request, e protocol.Effects) {
	after := w.lock.Status
	rest := after
	rest.Holders = nil
	for _, h := range before.Status.Holders {
		f := o.Holds[h.Owner]
		silent := h.LeaseDurationSeconds != nil && f.Unchanged >= time.Duration(*h.LeaseDurationSeconds)*1100*time.Millisecond
		if !f.Ended && !f.SessionEnded && !silent || f.Claimed {
			rest.Holders = append(rest.Holders, h)
		}
	}
	slices.SortStableFunc(line, func(a, b protocol.Request) int { return len(fmt.Sprint(a.Running)) - len(fmt.Sprint(b.Running)) }) // true is shorter
	for i, r := range line {
		if c := before.Spec.Permits(); r.Running && c != nil && r.Mode == v1alpha1.Shared {
			line[i].Permits = min(r.Permits, *c)
		}
		if r.Running && before.Spec.Slots != nil { // its pods can be using any slot
			line[i].Mode = v1alpha1.Exclusive
			line[i].Permits = 1
		}
	}
	served, waiting, left := referenceGrants(before.Spec, rest, line)
	w.expectGranted(t, rest, served)
	if got := owners(e.GaveUp); got != owners(left) {
		t.Fatalf("%s gave up, and %s have nothing to wait for", got, owners(left))
	}
	if got := owners(e.Waiting); got != owners(requestsOf(waiting)) {
		t.Fatalf("waiting %s, the order is %s", got, owners(requestsOf(waiting)))
	}
	for i, q := range after.Queue {
		if i >= len(waiting) || !reflect.DeepEqual(q, waiting[i]) {
			t.Fatalf("the queue is %s, but %s wait", show(after), owners(requestsOf(waiting)))
		}
	}
	if len(after.Queue) < min(8, len(waiting)) {
		t.Fatalf("%d of %d waiters are stored", len(after.Queue), len(waiting))
	}
	for _, r := range line {
		if h, holds := (protocol.State{Status: after}).Hold(r.Owner); r.Running && slices.Contains(served, r.Owner) && (!holds || h.RevokeTime == nil) {
			t.Fatalf("%s is running without the lock, and its hold was not revoked", r.Owner)
		}
	}
	inProgress := map[string]protocol.HoldFacts{}
	for _, h := range after.Holders {
		inProgress[h.Owner] = protocol.HoldFacts{Work: workOf(h.Owner)}
	}
	again, _ := protocol.Decide(w.read(), protocol.Observed{Requests: w.waiters, Holds: inProgress}, noon)
	if again.Differs(w.read()) {
		t.Fatalf("a second decision produced %s from %s", show(again.Status), show(after))
	}
}

// write stores a state, and reports whether it is stored now. After a conflict, the actor
// reads again.
func (w *world) write(t *rapid.T, actor int, next protocol.State) bool {
	before, done := w.lock, remembered(w.lock.Status.Done, int(w.lock.Spec.Remember), w.ended)
	w.ended = nil
	if err := protocol.Validate(next.Spec, w.views[actor].Status, next.Status); err != nil {
		t.Fatalf("%s after %s: %v", show(next.Status), show(w.views[actor].Status), err)
	}
	err := w.update(next)
	if err != nil && !errors.Is(err, errConflict) {
		t.Fatal(err)
	}
	if err == nil && !slices.Equal(w.lock.Status.Done, done) {
		t.Fatalf("the lock remembers %q, and not %q", w.lock.Status.Done, done)
	}
	for _, h := range w.lock.Status.Holders {
		w.waiters = slices.DeleteFunc(w.waiters, func(r protocol.Request) bool { return r.Owner == h.Owner })
	}
	w.views[actor] = w.read()
	if err == nil && before != w.lock && rapid.Bool().Draw(t, "the reply is lost") {
		w.views[actor], _ = protocol.StateOf(before)
	}
	return err == nil
}

// expectGranted checks which owners the last write has granted the lock to.
func (w *world) expectGranted(t *rapid.T, before v1alpha1.DistLockStatus, want []string) {
	var got []string
	for _, h := range w.lock.Status.Holders {
		if was, held := (protocol.State{Status: before}).Hold(h.Owner); !held || was.FencingToken != h.FencingToken {
			got = append(got, h.Owner)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("granted %v, the order is %v\nbefore %s\nafter  %s", got, want, show(before), show(w.lock.Status))
	}
}
