package evidence

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Sources are the objects that show a CronJob's runs. Read the Jobs before the lock, so that a success cannot fall between them.
type Sources struct {
	CronJob *batchv1.CronJob
	// Jobs are those that a CronJob with its name controls.
	Jobs []*batchv1.Job
	// Lock is the CronJob's first lock, and History is that lock's. Each is nil if it is absent or unreadable.
	Lock    *v1alpha1.DistLock
	History *v1alpha1.LockHistory
	// Now is on the API server's clock.
	Now time.Time
}

// Runs is the evidence about one CronJob. Its unexported times are in Unix seconds.
type Runs struct {
	Sources
	once       string
	isInterval bool // the schedule is @every
	seen       map[int64]sighting
	// times are the keys of seen and the latest time whose record was dropped, in order.
	times []int64
	// mergedSuccesses are the history's entries for successes whose times are unknown.
	mergedSuccesses []v1alpha1.PastRuns
	records
}

// sighting is what the sources show about one time.
type sighting struct {
	// success and failure are clauses about one of its Jobs, or empty.
	success, failure string
	// unfinished and succeeded are existing Jobs. failedRun is an existing scheduled run with today's lock and run-once name.
	unfinished, succeeded, failedRun *batchv1.Job

	isRecorded   bool
	wasScheduled bool // Kubernetes has created a Job for it
	// runSucceeded and rerunSucceeded say which kinds of Job may have written its record.
	runSucceeded, rerunSucceeded bool
	nameIsShared                 bool // a Job has failed with OnceNameShared
	endIsUnknown                 bool
}

func (s sighting) unknown(doubt string) Finding {
	if s.failure != "" {
		doubt = s.failure + ", but " + doubt
	}
	return Finding{State: Unknown, Why: doubt}
}

// Collect gathers the evidence about a CronJob.
func Collect(sources Sources) *Runs {
	r := &Runs{Sources: sources, once: OnceNameOf(sources.CronJob), seen: map[int64]sighting{}}
	r.isInterval = strings.Contains(r.CronJob.Spec.Schedule, "@every")
	if last := r.CronJob.Status.LastScheduleTime; last != nil {
		r.seen[r.keyOf(last.Time)] = sighting{wasScheduled: true}
	}
	if r.History != nil {
		r.addHistory()
	}
	for _, job := range r.Jobs {
		r.addJob(job)
	}
	if r.Lock != nil && r.once != "" {
		r.addRecords()
	}
	r.times = slices.Collect(maps.Keys(r.seen))
	if _, isSeen := r.seen[r.period.Dropped]; r.period.Dropped != 0 && !isSeen {
		r.times = append(r.times, r.period.Dropped)
	}
	slices.Sort(r.times)
	return r
}

// OnceNameOf returns the run-once name of a CronJob's runs, or "".
func OnceNameOf(cronJob *batchv1.CronJob) string {
	return workload.RequestOfRuns(cronJob).Annotations[v1alpha1.OnceAnnotation]
}

// keyOf returns the key of a time in seen. The times of @every have seconds, which the history and the names of Jobs omit.
func (r *Runs) keyOf(at time.Time) int64 {
	if r.isInterval {
		return at.Truncate(time.Minute).Unix()
	}
	return at.Unix()
}

func (r *Runs) workOf(second int64) string { return r.once + "@" + strconv.FormatInt(second, 10) }

// IsKnown reports whether a Job, the history, a record or the CronJob's status has a time.
func (r *Runs) IsKnown(at time.Time) bool {
	second := r.keyOf(at)
	_, isSeen := r.seen[second]
	return at.Nanosecond() == 0 && (isSeen || slices.Contains(r.period.Forgotten, second))
}

// LastOff returns the latest known time of a period that is not on a schedule, or zero. The period includes its ends.
func (r *Runs) LastOff(schedule cron.Schedule, since, until time.Time) time.Time {
	for _, second := range slices.Backward(r.times) {
		at := time.Unix(second, 0)
		if at.Before(since) {
			break
		}
		if !at.After(until) && !IsOn(schedule, at) {
			return at
		}
	}
	return time.Time{}
}

// ending is how one Job for a time has ended.
type ending struct {
	subject string // for people
	outcome v1alpha1.Outcome
	reason  string
	isRerun bool
}

// predicates say what has become of a Job that has not succeeded.
var predicates = map[v1alpha1.Outcome]string{
	v1alpha1.OutcomeFailed:     "has failed",
	v1alpha1.OutcomeSkipped:    "was skipped",
	v1alpha1.OutcomeTimedOut:   "has timed out",
	v1alpha1.OutcomeSuperseded: "was superseded",
	v1alpha1.OutcomeOutdated:   "was outdated",
	v1alpha1.OutcomeDeleted:    "was deleted",
}

func (s sighting) with(e ending) sighting {
	s.wasScheduled = s.wasScheduled || !e.isRerun
	s.nameIsShared = s.nameIsShared || e.reason == v1alpha1.ReasonOnceNameShared
	switch {
	case e.outcome == v1alpha1.OutcomeSucceeded:
		s.success = e.subject + " has succeeded"
		s.runSucceeded = s.runSucceeded || !e.isRerun
		s.rerunSucceeded = s.rerunSucceeded || e.isRerun
	case e.outcome == v1alpha1.OutcomeAlreadyDone:
		s.success = e.subject + " has found it done"
	case predicates[e.outcome] != "":
		s.failure = e.subject + " " + predicates[e.outcome]
	case e.outcome == v1alpha1.OutcomeUnknown && e.reason == v1alpha1.RunDeletedUnstarted:
		s.failure = e.subject + " " + predicates[v1alpha1.OutcomeDeleted]
	default: // also an outcome of a later version
		s.endIsUnknown = true
	}
	return s
}

func (r *Runs) addEnding(at time.Time, e ending) {
	r.seen[r.keyOf(at)] = r.seen[r.keyOf(at)].with(e)
}

func (r *Runs) addHistory() {
	name := r.CronJob.Name
	if r.History.Namespace != r.CronJob.Namespace {
		name = r.CronJob.Namespace + "/" + name
	}
	for _, runs := range r.History.Runs {
		if runs.CronJob == name && runs.Outcome != v1alpha1.OutcomeGap {
			r.addPastRuns(runs)
		}
	}
	for _, rerun := range r.History.Reruns {
		if rerun.CronJob == name {
			r.addEnding(rerun.Scheduled.Time, ending{subject: "a rerun", outcome: rerun.Outcome, isRerun: true})
		}
	}
}

func (r *Runs) addPastRuns(runs v1alpha1.PastRuns) {
	e := ending{subject: "its run", outcome: runs.Outcome, reason: runs.Reason}
	r.addEnding(runs.First.Time, e)
	r.addEnding(runs.Last.Time, e)
	step := diagnosis.RunInterval(runs)
	if runs.Merged || step < time.Minute {
		if runs.Outcome == v1alpha1.OutcomeSucceeded || runs.Outcome == v1alpha1.OutcomeAlreadyDone {
			r.mergedSuccesses = append(r.mergedSuccesses, runs)
		}
		return
	}
	for at := runs.First.Add(step); at.Before(runs.Last.Time); at = at.Add(step) {
		r.addEnding(at, e)
	}
}

func (r *Runs) addJob(job *batchv1.Job) {
	at := request.WorkTime(job)
	if at.IsZero() {
		return
	}
	s := r.seen[r.keyOf(at)]
	e := ending{subject: "Job/" + job.Name, outcome: workload.OutcomeOf(job), isRerun: request.IsRerun(job)}
	end := workload.FinalCondition(job)
	switch {
	case end == nil && job.DeletionTimestamp == nil, r.awaitsRecord(job):
		s.unfinished = job
		s.wasScheduled = s.wasScheduled || !e.isRerun
	case end == nil:
		s = s.with(e)
	default:
		e.reason = end.Reason
		s = s.with(e)
		if end.Type == batchv1.JobComplete && (s.succeeded == nil || e.outcome == v1alpha1.OutcomeSucceeded) {
			s.succeeded = job
		}
		if end.Type == batchv1.JobFailed && !e.isRerun && r.hasSameRecords(job) {
			s.failedRun = job
		}
	}
	r.seen[r.keyOf(at)] = s
}

// awaitsRecord reports whether a run-once Job has completed and still has its hold. The end of the hold writes its record.
func (r *Runs) awaitsRecord(job *batchv1.Job) bool {
	if r.Lock == nil || !request.IsRunOnce(job) || !workload.HasCondition(job, batchv1.JobComplete) {
		return false
	}
	_, holds := protocol.State{Status: r.Lock.Status}.Hold(protocol.JobOwner(job.Name, job.UID))
	return holds
}

// hasSameRecords reports whether a Job has the lock and the run-once name that a rerun would have.
func (r *Runs) hasSameRecords(job *batchv1.Job) bool {
	hasName := job.Annotations[v1alpha1.OnceAnnotation] == r.once
	return hasName && slices.Equal(workload.LocksNamedBy(job), workload.LocksNamedBy(r.CronJob))
}
