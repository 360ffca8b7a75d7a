package timeline

import (
	"cmp"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The outcomes of runs that have not ended.
const (
	stillRunning  v1alpha1.Outcome = "Running"
	stillPending  v1alpha1.Outcome = "Pending"
	stillWaiting  v1alpha1.Outcome = "Waiting"
	stillHeldBack v1alpha1.Outcome = "HeldBack"
)

// notRecordedYet is the outcome of a run whose Job is gone, and that is so recent that the next write may still record it.
const notRecordedYet v1alpha1.Outcome = "NotRecordedYet"

// maxRecordDelay is how long the history can lag. The controller writes it once a minute.
const maxRecordDelay = 2 * time.Minute

// statesWithoutLock has the state of an Entry for each outcome of runs that left the queue without the lock.
var statesWithoutLock = map[v1alpha1.Outcome]State{
	v1alpha1.OutcomeSkipped:     Skipped,
	v1alpha1.OutcomeTimedOut:    GaveUp,
	v1alpha1.OutcomeOutdated:    GaveUp,
	v1alpha1.OutcomeSuperseded:  Superseded,
	v1alpha1.OutcomeAlreadyDone: AlreadyDone,
}

// addRecordedRuns adds the scheduled runs in the history, and an entry for those that ended without the lock.
func (b *builder) addRecordedRuns(from time.Time) {
	h := ptr.Deref(b.History, v1alpha1.LockHistory{})
	b.runs = slices.Clone(h.Runs)
	b.runsWritten = timeOf(h.RunsRecordedUntil)
	complete := firstNonZero(timeOf(h.RunsRecordedSince), b.now)
	if start := laterOf(from.Truncate(time.Minute), b.Lock.CreationTimestamp.Time); complete.After(start) {
		b.runs = diagnosis.AddRuns(b.runs, diagnosis.RunGap(start, complete))
	}
	for _, s := range h.Skipped {
		if s.First.Time.Before(complete) {
			b.addEarlierSkips(s, complete)
		}
	}
	existing := map[runKey]v1alpha1.Outcome{}
	for _, j := range b.Jobs {
		run := diagnosis.PastRunOf(j, b.Lock.Namespace)
		existing[lastRunOf(run)] = run.Outcome
	}
	for _, all := range b.runs {
		if statesWithoutLock[all.Outcome] == "" {
			continue
		}
		if r, found := runsSince(withoutExistingJobs(all, existing), from); found && r.Runs > 0 {
			b.entries = append(b.entries, Entry{
				Holder: "CronJob/" + r.CronJob, State: statesWithoutLock[r.Outcome], Outcome: r.Outcome, Cause: causeOf(r),
				WaitingSince: r.First.Time, Until: r.Last.Time, Turns: r.Runs,
			})
		}
	}
}

// runKey identifies a scheduled run.
type runKey struct {
	cronJob   string
	scheduled time.Time // in UTC
}

func lastRunOf(r v1alpha1.PastRuns) runKey {
	return runKey{cronJob: r.CronJob, scheduled: r.Last.UTC()}
}

// withoutExistingJobs removes the latest runs from an entry if their Jobs still exist, because each has its own Entry.
func withoutExistingJobs(r v1alpha1.PastRuns, existing map[runKey]v1alpha1.Outcome) v1alpha1.PastRuns {
	step := diagnosis.RunInterval(r)
	for r.Runs > 0 && !r.Merged && existing[lastRunOf(r)] == r.Outcome {
		r.Runs--
		r.Last = metav1.NewTime(r.Last.Add(-step))
	}
	return r
}

// addEarlierSkips adds the skipped runs that only LockHistory.Skipped has, because an earlier version recorded them.
func (b *builder) addEarlierSkips(s v1alpha1.SkippedRuns, complete time.Time) {
	earlier := v1alpha1.PastRuns{
		CronJob: s.CronJob, Outcome: v1alpha1.OutcomeSkipped, Runs: s.Runs, Merged: s.Runs > 1,
		First: metav1.NewTime(s.First.Truncate(time.Minute)), Last: metav1.NewTime(s.Last.Truncate(time.Minute)), // a run is created just after its scheduled time
	}
	for _, r := range b.History.Runs {
		overlaps := !r.Last.Before(&earlier.First) && !earlier.Last.Before(&r.First)
		if r.CronJob == s.CronJob && r.Outcome == v1alpha1.OutcomeSkipped && overlaps {
			earlier.Runs -= r.Runs
		}
	}
	if earlier.Last.After(complete) {
		earlier.Last = metav1.NewTime(complete)
	}
	if earlier.Runs > 0 {
		b.runs = diagnosis.AddRuns(b.runs, earlier)
	}
}

// addUnrecordedRuns adds the runs that only their Jobs, their holds or their CronJobs show.
func (b *builder) addUnrecordedRuns(from time.Time) {
	recorded, added := slices.Clone(b.runs), sets.New[runKey]()
	// add adds a single run unless it is known. ended is zero if it has not ended, or that time is unknown.
	add := func(run v1alpha1.PastRuns, ended time.Time) {
		endedBeforeWrite := !isUnfinished(run) && !ended.After(b.runsWritten)
		if !added.Has(lastRunOf(run)) && !diagnosis.HasRun(recorded, run, endedBeforeWrite) {
			b.runs = diagnosis.AddRuns(b.runs, run)
			added.Insert(lastRunOf(run))
		}
	}
	jobs := slices.DeleteFunc(slices.Concat(b.HeldBack, b.Jobs), func(j *batchv1.Job) bool { return request.ScheduledTime(j).IsZero() })
	slices.SortFunc(jobs, func(x, y *batchv1.Job) int { return request.ScheduledTime(x).Compare(request.ScheduledTime(y)) })
	for _, j := range jobs {
		run := diagnosis.PastRunOf(j, b.Lock.Namespace)
		run.Outcome = b.outcomeOf(j)
		add(run, ptr.Deref(workload.Decision(j), batchv1.JobCondition{}).LastTransitionTime.Time)
	}
	for _, e := range slices.Backward(b.entries) { // the last hold of a run has its outcome
		cronJob, scheduled := diagnosis.RunNamed(e.Holder)
		if delay := e.HeldSince.Sub(scheduled); cronJob == "" || e.Token == 0 || delay < -time.Minute || delay > diagnosis.MaxRunDelay {
			continue
		}
		if isRerun(b.reruns, e.Holder) { // its name also ends with a scheduled time
			continue
		}
		run := unknownRun(cronJob, scheduled)
		if e.Outcome == v1alpha1.OutcomeSucceeded || e.Outcome == v1alpha1.OutcomeFailed {
			run.Outcome = e.Outcome
		}
		add(run, e.Until)
	}
	b.addLastScheduledRuns(from)
}

// outcomeOf returns the outcome of a Job, or its state if it has not ended.
func (b *builder) outcomeOf(j *batchv1.Job) v1alpha1.Outcome {
	switch outcome := workload.OutcomeOf(j); {
	case outcome != "":
		return outcome
	case workload.IsHeldBack(j):
		return stillHeldBack
	case workload.IsWaiting(j):
		return stillWaiting
	case b.Pending.Has(j.UID):
		return stillPending
	}
	return stillRunning
}

// addLastScheduledRuns describes each CronJob, and adds its last run if only its status shows that.
func (b *builder) addLastScheduledRuns(from time.Time) {
	known := map[string][]v1alpha1.PastRuns{}
	for _, r := range b.runs {
		known[r.CronJob] = append(known[r.CronJob], r)
	}
	for _, cron := range b.CronJobs {
		name := strings.TrimPrefix(b.ObjectName("CronJob", cron), "CronJob/")
		facts := b.describeCronJob(cron, known[name])
		b.cronJobs[name] = facts
		last := timeOf(cron.Status.LastScheduleTime)
		run := unknownRun(name, last.Truncate(time.Minute))
		if last.Before(from) || !last.After(facts.hasLockSince) || diagnosis.HasRun(facts.known, run, true) {
			continue
		}
		if b.now.Sub(last) < maxRecordDelay {
			run.Outcome = notRecordedYet
			facts.known = append(facts.known, run) // it is no sign of a gap
			b.cronJobs[name] = facts
		}
		b.runs = diagnosis.AddRuns(b.runs, run)
		if !b.runsWritten.IsZero() { // otherwise the whole period is a gap
			gap := diagnosis.RunGap(b.runsWritten, b.now)
			gap.CronJob = run.CronJob
			b.runs = append(b.runs, gap)
		}
	}
}

func isUnfinished(r v1alpha1.PastRuns) bool {
	return r.Outcome == stillRunning || r.Outcome == stillPending || r.Outcome == stillWaiting || r.Outcome == stillHeldBack
}

func unknownRun(cronJob string, scheduled time.Time) v1alpha1.PastRuns {
	at := metav1.NewTime(scheduled)
	return v1alpha1.PastRuns{CronJob: cronJob, Outcome: v1alpha1.OutcomeUnknown, Runs: 1, First: at, Last: at}
}

// recordOf returns the record of the scheduled run with a display name, if it is known that it ended without the lock.
func recordOf(all []v1alpha1.PastRuns, holder string) (record v1alpha1.PastRuns, found bool) {
	run := unknownRun(diagnosis.RunNamed(holder))
	for _, r := range all {
		if run.CronJob != "" && statesWithoutLock[r.Outcome] != "" && diagnosis.HasRun([]v1alpha1.PastRuns{r}, run, false) {
			return r, true
		}
	}
	return record, false
}

// runsSince removes the runs before the minute of a time from an entry, and reports whether any are left. It can't divide
// a merged entry, and returns that unchanged.
func runsSince(r v1alpha1.PastRuns, from time.Time) (v1alpha1.PastRuns, bool) {
	from = from.Truncate(time.Minute)
	if r.Last.Time.Before(from) {
		return r, false
	}
	if step := diagnosis.RunInterval(r); !r.Merged && step > 0 && r.First.Time.Before(from) {
		span := r.Last.Sub(from).Truncate(step)
		r.Runs = int64(span/step) + 1
		r.First = metav1.NewTime(r.Last.Add(-span))
	}
	return r, true
}

// runsOfPeriod returns the runs that were scheduled from a time on, and the gaps since then. It also returns the earlier
// runs that have not ended, because they can be why there are no later ones.
func (b *builder) runsOfPeriod(from time.Time) (runs []v1alpha1.PastRuns) {
	for _, all := range b.runs {
		earlier := all
		if r, found := runsSince(all, from); found {
			runs = append(runs, r)
			earlier.Runs -= r.Runs
			earlier.Last = metav1.NewTime(r.First.Add(-diagnosis.RunInterval(all)))
		}
		if isUnfinished(earlier) && earlier.Runs > 0 {
			runs = append(runs, earlier)
		}
	}
	slices.SortStableFunc(runs, func(x, y v1alpha1.PastRuns) int { return x.First.Compare(y.First.Time) })
	return runs
}

// addOutcomes sets the outcome of the ended holds whose Jobs still exist. A released Job without one has an unknown outcome.
func (b *builder) addOutcomes() {
	for _, j := range b.Jobs {
		token, outcome := workload.HoldOutcome(j)
		if e := b.find(b.ObjectName("Job", j), token); token > 0 && e != nil && e.State != Holding {
			e.Outcome = cmp.Or(e.Outcome, outcome)
		}
	}
	for i, e := range b.entries {
		if e.State == Released && strings.HasPrefix(e.Holder, "Job/") {
			b.entries[i].Outcome = cmp.Or(e.Outcome, v1alpha1.OutcomeUnknown)
		}
	}
}
