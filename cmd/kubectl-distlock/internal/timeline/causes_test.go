package timeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Behind many concurrent holders, the explanation names the three longest, counts the rest, and claims no order.
func TestExplain_ConcurrentHolders(t *testing.T) {
	all := Timeline{From: start, To: at(100).Time}
	for i := range 35 {
		all.Entries = append(all.Entries, Entry{Holder: fmt.Sprint("Job/reader", i), State: Released, Mode: v1alpha1.Shared, HeldSince: at(5).Time, Until: at(16 + i).Time})
	}
	all.Entries = append(all.Entries, Entry{Holder: "Job/writer", State: Holding, Mode: v1alpha1.Exclusive, WaitingSince: at(10).Time, HeldSince: at(50).Time})
	part, _ := all.Explain("writer")
	if want := "held by Job/reader34 for 40m, Job/reader33 for 39m, Job/reader32 for 38m, and 32 more. These holds overlapped."; !strings.HasSuffix(part.Answer, want) {
		t.Error(part.Answer)
	}
}

// The part of a wait without a holder is put down to a cooldown as far as the lock's settings explain it. If holders can be
// hidden, the rest is unknown.
func TestExplain_CauseWithoutHolder(t *testing.T) {
	for name, c := range map[string]struct {
		spec   v1alpha1.DistLockSpec
		ending string // of the hold from minute 5 to 20
		unread bool
		want   string
	}{
		"minimum hold": {
			spec: v1alpha1.DistLockSpec{MinHoldSeconds: 45 * 60}, ending: v1alpha1.TurnReleased,
			want: "for 10m. The lock was in cooldown for 30m of the wait (minHoldSeconds, lockDelaySeconds).",
		},
		"raised since then": {spec: v1alpha1.DistLockSpec{MinHoldSeconds: 600 * 60}, ending: v1alpha1.TurnReleased, want: "in cooldown for 30m of"},
		"lock delay": {
			spec: v1alpha1.DistLockSpec{LockDelaySeconds: 600}, ending: v1alpha1.TurnExpired,
			want: "in cooldown for 10m of the wait (minHoldSeconds, lockDelaySeconds). No holder or other cause is recorded for the other 20m.",
		},
		"no delay after a release": {spec: v1alpha1.DistLockSpec{LockDelaySeconds: 600}, ending: v1alpha1.TurnReleased, want: "for 10m. No holder or other cause is recorded for the other 30m."},
		"hub": {
			spec: v1alpha1.DistLockSpec{MinHoldSeconds: 45 * 60, Hub: &v1alpha1.Hub{Name: "central"}}, ending: v1alpha1.TurnReleased,
			want: "for 10m. The holder is unknown for the other 30m, because only hub central records",
		},
		"unread history": {unread: true, want: "held by unrecorded holders, if any, for 40m."},
	} {
		l := lock(2)
		l.Spec = c.spec
		late := job("late", 2, 10, 50, 60)
		s := Sources{Usage: (&diagnosis.Snapshot{Jobs: []*batchv1.Job{&late}}).Usages().Of(l), HistoryUnread: c.unread}
		if !c.unread {
			s.History = &v1alpha1.LockHistory{RecordedSince: at(-9000), RecordedUntil: at(60), FencingToken: 2, Turns: []v1alpha1.PastTurn{pastHold("Job/a", c.ending, 1, 5, 20)}}
		}
		if part, _ := Build(s, start, at(100).Time).Explain("late"); !strings.Contains(part.Answer, c.want) {
			t.Errorf("%s: %s", name, part.Answer)
		}
	}
}

// A Job that has only just begun to wait is not told that it did not have to.
func TestExplain_WaitHasJustBegun(t *testing.T) {
	now := at(10).Time
	all := Timeline{From: start, To: now, Entries: []Entry{
		{Holder: "Job/first", State: Holding, HeldSince: at(5).Time},
		{Holder: "Job/next", State: Waiting, WaitingSince: now.Add(-time.Second / 2)},
	}}
	part, _ := all.Explain("next")
	if strings.Contains(part.Answer, "did not have to wait") || !strings.Contains(part.Answer, "held by Job/first") {
		t.Error(part.Answer)
	}
}

// A holder whose Job is gone is said not to have waited only if the controller saw it arrive.
func TestExplain_DeletedHolder(t *testing.T) {
	const unknown = "Whether it had to wait is unknown"
	turn := pastHold("Job/gone", v1alpha1.TurnHolding, 2, 23, 0)
	waited := turn
	waited.WaitingSince = new(at(10))
	gap := pastHold("", v1alpha1.TurnsMissing, 0, 5, 30)
	for name, c := range map[string]struct {
		recordedSince int
		turns         []v1alpha1.PastTurn
		want          string
	}{
		"not yet recorded":   {want: unknown},
		"granted in a gap":   {turns: []v1alpha1.PastTurn{gap, turn}, want: unknown},
		"before the history": {recordedSince: 30, turns: []v1alpha1.PastTurn{turn}, want: unknown},
		"recorded wait":      {turns: []v1alpha1.PastTurn{waited}, want: "waited for 13m"},
		"granted at once":    {turns: []v1alpha1.PastTurn{turn}, want: "It did not have to wait"},
	} {
		history := &v1alpha1.LockHistory{RecordedSince: at(c.recordedSince), RecordedUntil: at(30), Turns: c.turns}
		part, _ := build(inputs{Lock: lock(2, holdOf("gone", 2, 23)), History: history}, start, at(100).Time).Explain("gone")
		if !strings.Contains(part.Answer, c.want) {
			t.Errorf("%s: %s", name, part.Answer)
		}
	}
}

// A pause that was deleted before its claim showed its grant is named once.
func TestExplain_PauseInBothRecords(t *testing.T) {
	const claim = "LockClaim/" + protocol.PausePrefix + "ledger.restore"
	hold := pastHold(claim, v1alpha1.TurnReleased, 1, 49, 50)
	hold.WaitingSince = new(at(5))
	history := &v1alpha1.LockHistory{
		RecordedSince: at(-9000), RecordedUntil: at(60), FencingToken: 2,
		Turns: []v1alpha1.PastTurn{hold}, Pauses: []v1alpha1.PastPause{{Claim: claim, Since: at(5), Until: at(50)}},
	}
	in := inputs{Lock: lock(2), Jobs: []batchv1.Job{job("late", 2, 10, 50, 60)}, History: history}
	if part, _ := build(in, start, at(100).Time).Explain("late"); !strings.Contains(part.Answer, "The lock was paused at 00:05:00. ") {
		t.Error(part.Answer)
	}
}

// A pause does not read as an ordinary hold of its author: neither in the answer about a past wait, nor in its sentence or its row.
func TestExplain_PauseIsCalledOne(t *testing.T) {
	pause := Entry{
		Holder: "LockClaim/" + protocol.PausePrefix + "ledger", State: Released, Token: 1, HeldSince: at(5).Time, Until: at(50).Time,
		Attribution: v1alpha1.Attribution{User: "anna", Reason: "restore"},
	}
	late := Entry{Holder: "Job/late", State: Holding, Token: 2, WaitingSince: at(10).Time, HeldSince: at(50).Time}
	all := Timeline{From: start, To: at(100).Time, Entries: []Entry{pause, late}}
	part, _ := all.Explain("late")
	for text, want := range map[string]string{
		part.Answer:         "the lock was held by anna's pause for 40m.",
		all.Sentence(pause): "anna's pause held the lock",
		all.rowName(pause):  "anna's pause, restore",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}
