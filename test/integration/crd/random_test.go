package crd

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"pgregory.net/rapid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The protocol makes random changes to a lock, and a real API server must accept all of them. Each write is also
// corrupted and sent as a dry run, on which the schema and protocol.Validate must agree.
func TestTransitions_RandomWrites(t *testing.T) {
	accepted, spoilt, refused := 0, 0, 0
	reached := sets.New[string]()
	ctx := t.Context()
	rapid.Check(t, func(t *rapid.T) {
		l, err := newLock(ctx, drawSpec(t))
		if err != nil {
			t.Fatal(err)
		}
		if rapid.Bool().Draw(t, "paused") {
			grantPause(ctx, t, l)
		}
		for range rapid.IntRange(1, 10).Draw(t, "operations") {
			if rapid.IntRange(0, 7).Draw(t, "change the spec") == 0 {
				remember, slots := l.Spec.Remember, l.Spec.Slots // they can't be set while the lock is held
				l.Spec = drawSpec(t)
				l.Spec.Remember, l.Spec.Slots = remember, slots
				if slots != nil {
					l.Spec.Capacity = nil
				}
				if err := admin.Update(ctx, l); err != nil {
					t.Fatal(err)
				}
			}
			state, err := protocol.StateOf(l)
			if err != nil {
				t.Fatal(err)
			}
			next := randomTransition(t, state)
			other := *next.Status.DeepCopy()
			what := corrupt(t, &other, state.Status)
			spoilt++
			violation := checkAgreement(ctx, t, what, l, other)
			if violation != nil {
				refused++
			}
			if next.HoldingPause() != "" && len(next.Status.Holders) > 1 {
				reached.Insert(fmt.Sprint(next.Status.Holders[0].Mode, " Job"), fmt.Sprint(violation))
			}
			if rules, err := write(ctx, l, next.Status); err != nil || rules != nil {
				t.Fatalf("a legal write is rejected: %v %q", err, rules)
			}
			accepted++
		}
	})
	t.Logf("%d writes of the protocol were accepted; of %d others, both validators rejected %d", accepted, spoilt, refused)
	if refused == 0 || refused == spoilt {
		t.Error("the spoilt writes test nothing")
	}
	if !reached.HasAll("Exclusive Job", "Shared Job", protocol.ErrNotExclusive.Error()) {
		t.Errorf("beside a pause, the writes have reached only %q", sets.List(reached))
	}
}

// grantPause grants a free lock to the pause that some of the random Jobs name.
func grantPause(ctx context.Context, t *rapid.T, l *v1alpha1.DistLock) {
	state, err := protocol.StateOf(l)
	if err == nil {
		state, err = state.Grant(v1alpha1.Waiter{Owner: pause.Owner, Mode: pause.Mode, Permits: 1, Ref: pause.Ref}, noon)
	}
	if err != nil {
		t.Fatal(err)
	}
	if rules, err := write(ctx, l, state.Status); err != nil || rules != nil {
		t.Fatalf("the pause is rejected: %v %q", err, rules)
	}
}

// checkAgreement checks a write as a dry run against both the schema and protocol.Validate, which must agree.
func checkAgreement(ctx context.Context, t *rapid.T, what string, l *v1alpha1.DistLock, st v1alpha1.DistLockStatus) error {
	dry := l.DeepCopy()
	rules, err := write(ctx, dry, st, client.DryRunAll)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	violation := protocol.Validate(l.Spec, l.Status, st)
	if (violation == nil) != (rules == nil) || violation != nil && !slices.Contains(rules, violation.Error()) {
		t.Fatalf("%s: the protocol says %v, the API server %q\nbefore %+v\nafter  %+v", what, violation, rules, l.Status, st)
	}
	return violation
}

func drawSpec(t *rapid.T) v1alpha1.DistLockSpec {
	spec := specOf(rapid.Int32Range(0, 5).Draw(t, "capacity"), rapid.SampledFrom([]int32{0, 0, 3}).Draw(t, "remember"))
	if spec.Capacity == nil {
		spec.Slots = rapid.SampledFrom([][]string{nil, {"red"}, {"red", "blue", "green"}}).Draw(t, "slots")
	}
	spec.MinHoldSeconds = rapid.SampledFrom([]int32{0, 0, 5}).Draw(t, "minHoldSeconds")
	spec.LockDelaySeconds = rapid.SampledFrom([]int32{0, 0, 3}).Draw(t, "lockDelaySeconds")
	return spec
}

func drawWaiter(t *rapid.T) v1alpha1.Waiter {
	w := v1alpha1.Waiter{
		Owner:   fmt.Sprint("w", rapid.IntRange(0, 99).Draw(t, "owner")),
		Mode:    rapid.SampledFrom([]v1alpha1.Mode{v1alpha1.Exclusive, v1alpha1.Shared, v1alpha1.Shared}).Draw(t, "mode"),
		Permits: 1,
	}
	if w.Mode == v1alpha1.Shared {
		w.Permits = rapid.Int32Range(1, 3).Draw(t, "permits")
	}
	if rapid.Bool().Draw(t, "leased") {
		w.LeaseDurationSeconds = new(rapid.Int32Range(3, 3600).Draw(t, "lease"))
	}
	return w
}

// randomTransition returns the state after one transition of the protocol. If that fails, the state
// stays the same.
func randomTransition(t *rapid.T, s protocol.State) (next protocol.State) {
	now := noon.Add(time.Duration(rapid.IntRange(0, 1000).Draw(t, "now")) * time.Millisecond)
	if len(s.WithoutPause().Status.Holders) == 0 || rapid.IntRange(0, 2).Draw(t, "decide or not") == 0 {
		next, _ = protocol.Decide(s, drawObserved(t, s), now)
		return next
	}
	h := rapid.SampledFrom(s.Status.Holders).Draw(t, "hold")
	held := time.Duration(rapid.IntRange(0, 6).Draw(t, "held")) * time.Second
	switch rapid.IntRange(0, 5).Draw(t, "operation") {
	case 0:
		next, _ = s.Acquire(drawWaiter(t), now)
	case 1:
		next, _ = s.Renew(h.Owner, h.FencingToken, now)
	case 2:
		next, _ = s.Revoke(h.Owner, now)
	case 3:
		next, _ = s.Release(h.Owner, h.FencingToken, held, now)
	case 4:
		next, _ = s.Expire(h.Owner, h.FencingToken, held, now)
	case 5:
		next = s.EndCooldown()
	}
	return next
}

func drawObserved(t *rapid.T, s protocol.State) protocol.Observed {
	o := protocol.Observed{Holds: map[string]protocol.HoldFacts{}, CooldownAge: time.Hour}
	for i := range rapid.IntRange(0, 5).Draw(t, "requests") {
		r := protocol.Request{Waiter: drawWaiter(t), FirstVersion: int64(i), Running: rapid.IntRange(0, 5).Draw(t, "running") == 0}
		r.Owner = fmt.Sprint(i, r.Owner)
		if r.LeaseDurationSeconds == nil {
			r.Ref = protocol.JobRef("job", types.UID(r.Owner))
			r.DuringPause = rapid.SampledFrom([]string{pauseName, pauseName, pauseName + "2", ""}).Draw(t, "pause")
		}
		o.Requests = append(o.Requests, r)
	}
	for _, h := range s.Status.Holders {
		o.Holds[h.Owner] = protocol.HoldFacts{
			Ended:    rapid.IntRange(0, 2).Draw(t, "ended") == 2,
			MustStop: rapid.SampledFrom([]v1alpha1.RevokeReason{v1alpha1.RevokedForJob, "", ""}).Draw(t, "must stop"),
		}
	}
	return o
}

// corrupt modifies a write, and describes the change.
func corrupt(t *rapid.T, st *v1alpha1.DistLockStatus, before v1alpha1.DistLockStatus) string {
	if len(st.Holders) == 0 || rapid.IntRange(0, 2).Draw(t, "spoil the lock") == 0 {
		return corruptLock(t, st, before)
	}
	i := rapid.IntRange(0, len(st.Holders)-1).Draw(t, "hold")
	h := &st.Holders[i]
	switch rapid.IntRange(0, 13).Draw(t, "spoil") {
	case 0:
		h.FencingToken++
		return "a hold's token one up"
	case 1:
		h.FencingToken = max(1, h.FencingToken-1)
		return "a hold's token one down"
	case 2:
		h.FencingToken, st.FencingToken = st.FencingToken+1, st.FencingToken+1
		return "a hold granted again"
	case 3:
		h.Mode = map[v1alpha1.Mode]v1alpha1.Mode{v1alpha1.Exclusive: v1alpha1.Shared, v1alpha1.Shared: v1alpha1.Exclusive}[h.Mode]
		return "a hold in the other mode"
	case 4:
		h.Permits++
		return "a hold with one more permit"
	case 5:
		h.RevokeTime = nil
		return "a hold not revoked"
	case 6:
		h.RenewTime.Time = h.RenewTime.Add(time.Second)
		return "a hold renewed"
	case 7:
		h.Owner += "'"
		return "a hold of another owner"
	case 8:
		st.Holders = append(st.Holders, exclusiveHold(h.Owner+"'", h.FencingToken))
		return "an Exclusive hold more with the same token"
	case 9:
		h.Ref = nil
		return "a hold without its object"
	case 10:
		leased(h)
		return "a hold with a lease"
	case 11:
		slices.Reverse(st.Holders)
		return "the holds in reverse"
	case 12:
		twin := *h
		twin.Owner += "'"
		st.Holders = slices.Insert(st.Holders, 0, twin)
		return "a hold twice, with another owner"
	}
	st.Holders = append(st.Holders, sharedHold(h.Owner+"'", h.FencingToken))
	return "a Shared hold more with the same token"
}

func corruptLock(t *rapid.T, st *v1alpha1.DistLockStatus, before v1alpha1.DistLockStatus) string {
	grant := func(token int64) {
		st.FencingToken = max(st.FencingToken, token)
		if token > 0 {
			st.Holders = append(st.Holders, sharedHold("new", token))
		}
	}
	switch rapid.IntRange(0, 8).Draw(t, "spoil") {
	case 8:
		st.Slots = nil
		return "no slots"
	case 0:
		st.FencingToken = max(0, before.FencingToken-1)
		return "a lower mark"
	case 1:
		st.FencingToken++
		return "a higher mark"
	case 2:
		*st = v1alpha1.DistLockStatus{}
		return "no status"
	case 3:
		st.Holders = nil
		return "no holds"
	case 4:
		st.Holders = before.Holders
		return "the holds before"
	case 5:
		grant(before.FencingToken)
		return "a hold more with the last token"
	case 6:
		grant(before.FencingToken - 1)
		return "a hold more with an old token"
	}
	grant(st.FencingToken + 1)
	return "a hold more with a new token"
}
