package crd

import (
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// pauseName is the claim of the pause in these tests.
const pauseName = protocol.PausePrefix + "ledger.fix"

// pause is the hold of that claim.
var pause = exclusiveHold("pause", 7, ofClaim(pauseName))

// paused is the history of a lock that only the pause holds, and pausedWithSlots that of such a lock with slots.
var (
	paused          = history{status(7, pause)}
	pausedWithSlots = history{withSlotsAssigned(status(7, pause), "pause", "pause")}
)

func ofJob(h *v1alpha1.Hold) { h.Ref = protocol.JobRef("job", types.UID(h.Owner[:1])) }

func ofClaim(name string) func(*v1alpha1.Hold) {
	return func(h *v1alpha1.Hold) { h.Ref = protocol.ClaimRef(name, "1") }
}

func leased(h *v1alpha1.Hold) { h.LeaseDurationSeconds = new(int32(15)) }

func multiLock(h *v1alpha1.Hold) { h.Ref = protocol.MarkRef(h.Ref, true, "") }

func fromGuest(h *v1alpha1.Hold) { h.Ref = protocol.MarkRef(h.Ref, false, "guest") }

// Exclusion: beside a pause, only Jobs hold the lock, and they exclude each other as on a lock without it.
var duringPause = []transition{
	{name: "an Exclusive Job joins a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob), pause)},
	{name: "Shared Jobs join a pause", history: paused, write: status(8, sharedHold("a", 8, ofJob), sharedHold("b", 8, ofJob), pause)},
	{name: "255 Jobs join a pause", history: paused, write: status(8, append(sharedHolds(0, 255, 8, ofJob), pause)...)},
	{name: "a Job beside a pause is revoked", history: history{paused[0], status(8, exclusiveHold("a", 8, ofJob), pause)}, write: status(8, exclusiveHold("a", 8, ofJob, revoked), pause)},
	{name: "the next Job follows beside a pause", history: history{paused[0], status(8, exclusiveHold("a", 8, ofJob), pause)}, write: status(9, exclusiveHold("b", 9, ofJob), pause)},
	{name: "a Job ends before its pause", history: history{paused[0], status(8, exclusiveHold("a", 8, ofJob), pause)}, write: status(8, pause)},
	{name: "a pause ends before its Job", history: history{paused[0], status(8, exclusiveHold("a", 8, ofJob), pause)}, write: status(8, exclusiveHold("a", 8, ofJob))},
	{name: "all permits beside a pause", capacity: 2, history: paused, write: status(8, sharedHold("a", 8, ofJob, permits(2)), pause)},
	{name: "a slot for each permit beside a pause", slots: slotNames, history: pausedWithSlots, write: withSlotsAssigned(status(8, sharedHold("a", 8, ofJob), pause), "a")},
	{name: "all slots beside a pause", slots: slotNames, history: pausedWithSlots, write: withSlotsAssigned(status(8, exclusiveHold("a", 8, ofJob), pause), "a", "a")},
	{name: "a pause without its slots", slots: slotNames, history: pausedWithSlots, write: status(7, pause)},

	{name: "two Exclusive Jobs beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob), exclusiveHold("b", 8, ofJob), pause), want: protocol.ErrNotExclusive},
	{name: "a Shared and an Exclusive Job beside a pause", history: paused, write: status(8, sharedHold("a", 8, ofJob), exclusiveHold("b", 8, ofJob), pause), want: protocol.ErrNotExclusive},
	{name: "an Exclusive and a Shared Job beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob), sharedHold("b", 8, ofJob), pause), want: protocol.ErrNotExclusive},
	{name: "a claim beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofClaim("deploy")), pause), want: protocol.ErrNotExclusive},
	{name: "a Shared claim beside a Job and a pause", history: paused, write: status(8, sharedHold("a", 8, ofJob), sharedHold("b", 8, ofClaim("deploy")), pause), want: protocol.ErrNotExclusive},
	{name: "a lease beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, leased), pause), want: protocol.ErrNotExclusive},
	{name: "a lease that refers to a Job beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob, leased), pause), want: protocol.ErrNotExclusive},
	{name: "another pause beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofClaim(pauseName+"2")), pause), want: protocol.ErrNotExclusive},
	{name: "a multi-lock Job beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob, multiLock), pause), want: protocol.ErrNotExclusive},
	{name: "a Job of another namespace beside a pause", history: paused, write: status(8, exclusiveHold("a", 8, ofJob, fromGuest), pause), want: protocol.ErrNotExclusive},
	{name: "a Job behind a pause", history: paused, write: status(8, pause, exclusiveHold("a", 8, ofJob)), want: protocol.ErrNotExclusive},
	{name: "a Job with the token of its pause", write: status(7, exclusiveHold("a", 7, ofJob), pause), want: protocol.ErrNotExclusive},
	{name: "a pause joins a Job", history: history{status(6, exclusiveHold("a", 6, ofJob))}, write: status(7, exclusiveHold("a", 6, ofJob), pause), want: protocol.ErrNotExclusive},
	joining("a Job beside an ordinary claim", exclusiveHold("claim", 7, ofClaim("deploy"))),
	joining("a Job beside a Shared claim with the name of a pause", sharedHold("claim", 7, ofClaim(pauseName))),
	joining("a Job beside another namespace's claim with the name of a pause", exclusiveHold("claim", 7, ofClaim(pauseName), fromGuest)),

	{name: "permits over the capacity beside a pause", capacity: 2, history: paused, write: status(8, sharedHold("a", 8, ofJob, permits(2)), sharedHold("b", 8, ofJob), pause), want: protocol.ErrOverCapacity},
	{name: "a Job without a slot beside a pause", slots: slotNames, history: pausedWithSlots, write: status(8, sharedHold("a", 8, ofJob), pause), want: protocol.ErrSlots},
	{name: "one slot for two permits beside a pause", slots: slotNames, history: pausedWithSlots, write: withSlotsAssigned(status(8, sharedHold("a", 8, ofJob, permits(2)), pause), "a"), want: protocol.ErrSlots},
	{name: "a Job whose slots the pause keeps", slots: slotNames, history: pausedWithSlots, write: withSlotsAssigned(status(8, sharedHold("a", 8, ofJob, permits(2)), pause), "pause", "pause"), want: protocol.ErrSlots},
}

// joining returns the transition in which an Exclusive Job joins a hold that is no pause.
func joining(name string, other v1alpha1.Hold) transition {
	return transition{name: name, history: history{status(7, other)}, write: status(8, exclusiveHold("a", 8, ofJob), other), want: protocol.ErrNotExclusive}
}

// A pause no longer counts as a free lock while a Job is running during it.
func TestTransitions_JobDuringPauseKeepsSpec(t *testing.T) {
	l, err := newLock(t.Context(), specOf(0, 3))
	fixture.Must(t, err)
	for _, st := range (history{paused[0], status(8, exclusiveHold("a", 8, ofJob), pause)}) {
		if rules, err := write(t.Context(), l, st); err != nil || rules != nil {
			t.Fatalf("%v %q", err, rules)
		}
	}
	for _, spec := range []v1alpha1.DistLockSpec{specOf(0, 0), specOf(0, 3, slotNames...)} {
		edited := l.DeepCopy()
		edited.Spec = spec
		if rules, err := violatedRules(admin.Update(t.Context(), edited)); err != nil || !slices.Equal(rules, []string{needsUnusedLock}) {
			t.Errorf("with %+v: error %v, it breaks %q", spec, err, rules)
		}
	}
}
