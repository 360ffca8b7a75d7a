package simulation

// This file compares the answer about a past wait with what describe has said during that wait.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	// describeInterval is how often each waiting Job is described.
	describeInterval = 5 * time.Second
	// lastingSamples is how often describe must give a cause in a row for an answer to owe it. That takes ten seconds.
	lastingSamples = 3
	// historyDelay is more than the history takes to record a change.
	historyDelay = 2 * time.Minute
	// unrecordedCause is how an answer admits that a Shared request may have had room.
	unrecordedCause = "the cause is not recorded: an earlier request or a pause may have come first"
)

// wordsOfCause has the words with which an answer accounts for each cause that describe gives.
var wordsOfCause = map[diagnosis.Cause]string{
	diagnosis.CauseHeld:     "the lock was held by",
	diagnosis.CauseQueued:   unrecordedCause,
	diagnosis.CauseCooldown: "The lock was in cooldown",
	diagnosis.CausePaused:   "The lock was paused at",
	diagnosis.CauseMissing:  "The lock was missing",
}

// describedWait is what describe has said about the last wait of a Job.
type describedWait struct {
	job     *request
	cause   diagnosis.Cause // the latest
	repeats int
	lasting []diagnosis.Cause
	// pausedWithRoom means that a pause has lastingly delayed a Shared request while the lock had only Shared holders.
	pausedWithRoom bool
	wasHeldBack    bool
}

func (d *describedWait) sample(o *observer) {
	stored := d.job.storedJob()
	if workload.IsHeldBack(stored) {
		*d = describedWait{job: d.job, wasHeldBack: true}
		return
	}
	if !workload.IsWaiting(stored) {
		return
	}
	place := o.describe(d.job).Locks[0]
	if place.Cause != d.cause {
		d.cause = place.Cause
		d.repeats = 0
	}
	d.repeats++
	if d.repeats != lastingSamples {
		return
	}
	d.lasting = append(d.lasting, d.cause)
	if d.cause == diagnosis.CausePaused && d.job.mode == v1alpha1.Shared {
		holds := place.Usage.Lock.Status.Holders
		isExclusive := func(h v1alpha1.Hold) bool { return h.Mode == v1alpha1.Exclusive }
		d.pausedWithRoom = d.pausedWithRoom || len(holds) > 0 && !slices.ContainsFunc(holds, isExclusive)
	}
}

// answer returns what kubectl distlock timeline and the web UI say about a Job at the lock a.
func (o *observer) answer(r *request) string {
	return must(o.inspector().ExplainPast(o.cluster.world.ctx, r.storedJob(), lockKey("a"), time.Hour)).Part.Answer
}

// scheduleWaits schedules Jobs on the lock a, which may be created after them, and pauses and hold-backs in their way. It returns the
// waits, and whether the lock is created late.
func (w *world) scheduleWaits() (waits []*describedWait, isLockLate bool) {
	settings, modes := pick(w, spec{}, spec{MinHoldSeconds: 60}), slices.Repeat([]v1alpha1.Mode{v1alpha1.Exclusive}, 5)
	if w.chance(0.7) { // readers, often with a writer behind the first
		settings, modes = spec{Capacity: new(int32(3))}, slices.Repeat([]v1alpha1.Mode{v1alpha1.Shared}, 5)
		modes[1] = pick(w, v1alpha1.Shared, v1alpha1.Exclusive)
	}
	isLockLate = w.chance(0.3)
	if isLockLate {
		w.after(40*time.Second, nil, func() { w.local.createLock("a", settings) })
	} else {
		w.local.createLock("a", settings)
	}
	for i, mode := range modes {
		d := &describedWait{}
		waits = append(waits, d)
		w.after(time.Duration(i)*15*time.Second+w.randomDuration(10*time.Second), nil, func() {
			d.job = w.local.submit(request{kind: job, locks: "a", mode: mode, duration: pick(w, 10*time.Second, 2*time.Minute, 2*time.Minute)})
			if w.chance(0.2) {
				w.after(5*time.Second, nil, d.job.holdBack)
				w.after(time.Minute, nil, d.job.resume)
			}
		})
	}
	if w.chance(0.5) {
		w.after(42*time.Second, nil, func() { w.local.pauseLock("a", pick(w, 45*time.Second, 3*time.Minute)) })
	}
	return waits, isLockLate
}

// An answer about a past wait names each cause that describe gave for ten seconds, or says that it is not recorded. It invents no
// missing lock, hold-back or revocation.
func TestPastWaits_NameTheirCauses(t *testing.T) {
	t.Parallel()
	const ungranted, heldBack, stopped = "pause without a grant", "held back", "held back while running"
	reached := map[string]int{ungranted: 0, heldBack: 0, stopped: 0}
	for cause := range wordsOfCause {
		reached[string(cause)] = 0
	}
	forSeeds(t, func(w *world) {
		w.withLocks(spec{})
		histories, o := &sharedStore{objects: store{}}, &observer{cluster: w.local}
		w.local.recordHistory(histories)
		waits, isLockLate := w.scheduleWaits()
		for slices.ContainsFunc(waits, func(d *describedWait) bool { return d.job == nil || !d.job.ended() }) {
			w.runFor(describeInterval)
			for _, d := range waits {
				if d.job != nil {
					d.sample(o)
				}
			}
		}
		w.runFor(historyDelay)
		history := w.storedHistory(histories)
		w.local.apply(change{object: history})
		for _, d := range waits {
			answer := o.answer(d.job)
			for _, cause := range d.lasting {
				reached[string(cause)]++
				if words := wordsOfCause[cause]; words == "" || !strings.Contains(answer, words) {
					w.failf("describe said %s, but the answer is: %s", cause, answer)
				}
			}
			invents := strings.Contains(answer, "Revoked earlier") || strings.Contains(answer, "missing") && !isLockLate
			deniesWait := strings.Contains(answer, "did not have to wait") && (d.wasHeldBack || len(d.lasting) > 0)
			if invents || deniesWait || strings.Contains(answer, "held back") != d.wasHeldBack {
				w.failf("describe said %v, and held back is %t, but the answer is: %s", d.lasting, d.wasHeldBack, answer)
			}
			reached[heldBack] += boolToCount(d.wasHeldBack)
			reached[stopped] += boolToCount(len(d.job.runs) > 1)
		}

		withoutPauses := clone(history) // as an earlier release writes it
		withoutPauses.Pauses = nil
		w.local.apply(change{object: withoutPauses})
		for _, d := range waits {
			if !d.pausedWithRoom || len(history.Pauses) == 0 {
				continue
			}
			reached[ungranted]++
			if answer := o.answer(d.job); !strings.Contains(answer, unrecordedCause) {
				w.failf("without a record of the pause, the answer is: %s", answer)
			}
		}
		w.settle()
	})
	checkReached(t, reached)
}

// The history tells a hold that a hold-back has ended from one that was revoked before its Job was held back.
func TestPastWaits_HoldBackIsNoRevocation(t *testing.T) {
	t.Parallel()
	for _, isRevoked := range []bool{false, true} {
		t.Run(fmt.Sprint("revoked=", isRevoked), func(t *testing.T) {
			scenario(t, func(w *world) {
				withMutex(w)
				histories := &sharedStore{objects: store{}}
				w.local.recordHistory(histories)
				stopped := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute, jobShape: jobShape{backoffLimit: 1}})
				w.local.submit(request{kind: job, locks: "a", duration: 2 * time.Minute})
				w.runFor(10 * time.Second)
				if isRevoked {
					w.local.revoke("a")
					w.runFor(10 * time.Second)
				}
				stopped.holdBack()
				w.runFor(13 * time.Minute)
				stopped.resume()
				w.within(10*time.Minute, "the Job ends", stopped.ended)
				w.runFor(historyDelay)
				w.local.apply(change{object: w.storedHistory(histories)})
				answer := (&observer{cluster: w.local}).answer(stopped)
				if strings.Contains(answer, "Revoked earlier holds: 1") != isRevoked || !strings.Contains(answer, "It was held back until") {
					w.failf("the answer is: %s", answer)
				}
			})
		})
	}
}

// A lock counts as missing until its creation or its parent's, but not while an earlier lock of its name was held.
func TestPastWaits_LateOrRecreatedLock(t *testing.T) {
	t.Parallel()
	answerAfterEnd := func(w *world, r *request, lock string) string {
		w.within(30*time.Minute, "the Job ends", r.ended)
		return must((&observer{cluster: w.local}).inspector().ExplainPast(w.ctx, r.storedJob(), lockKey(lock), time.Hour)).Part.Answer
	}
	t.Run("late parent", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{})
			waiter := w.local.submit(request{kind: job, locks: "a.1"})
			w.runFor(10 * time.Minute)
			w.local.createLock("a", spec{PerKey: true})
			if answer := answerAfterEnd(w, waiter, "a.1"); !strings.Contains(answer, "The lock was missing") {
				w.failf("the answer is: %s", answer)
			}
		})
	})
	t.Run("recreated", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			w.local.start(request{kind: job, locks: "a", duration: 12 * time.Minute})
			waiter := w.local.submit(request{kind: job, locks: "a"})
			w.runFor(10 * time.Minute)
			w.local.deleteLock("a")
			w.within(20*time.Minute, "the lock is gone", func() bool { return w.local.lock("a") == nil })
			w.local.createLock("a", spec{})
			answer := answerAfterEnd(w, waiter, "a")
			if strings.Contains(answer, "missing") || !strings.Contains(answer, "The lock was recreated at") {
				w.failf("the answer is: %s", answer)
			}
		})
	})
}

// A key is newer than its CronJob. The timeline suggests that it was deleted as idle only if it has no run-once records, which keep it.
func TestPastWaits_KeyIsNewerThanCronJob(t *testing.T) {
	t.Parallel()
	for once, want := range map[string]string{"": "DistLock deletes an idle per-key lock", "sum": "begins with its creation"} {
		scenario(t, func(w *world) {
			w.withLocks(spec{PerKey: true, Remember: 10}, "a")
			cron := w.local.createCronJob("sum", "a.1")
			w.runFor(10 * time.Minute)
			run := w.local.submit(request{kind: job, locks: "a.1", once: once, cronJob: cron, scheduledTime: time.Now().Unix()})
			w.within(time.Minute, "the run ends", run.ended)
			w.runFor(historyDelay)
			past := must((&observer{cluster: w.local}).inspector().ExplainPast(w.ctx, cron, lockKey("a.1"), time.Hour))
			if note := past.Part.Incomplete; !strings.Contains(note, want) {
				w.failf("with the run-once name %q, the note is: %s", once, note)
			}
		})
	}
}

// The answer for a Job that was skipped at once names the holder of that moment.
func TestPastWaits_SkippedAtOnce(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute})
		w.runFor(10 * time.Second)
		skipped := w.local.submit(request{kind: job, locks: "a", skip: true})
		w.within(time.Minute, "the Job is skipped", skipped.ended)
		answer := (&observer{cluster: w.local}).answer(skipped)
		if strings.Contains(answer, "did not have to wait") || !strings.Contains(answer, "held by Job/"+holder.name) {
			w.failf("the answer is: %s", answer)
		}
	})
}
