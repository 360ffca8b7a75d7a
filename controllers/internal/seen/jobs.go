package seen

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// After a Job is deleted, a pod may still be under way: the Job controller had begun to
// create it. A deleted Job doesn't show when that is over. So its hold lasts a little
// longer than its pods. If this process has seen all pods that the Job may have, a live
// list finds them, and GraceWithAllPods is enough. If not, the creation of a pod may still
// wait in the Job controller's own rate limiter or in a webhook: then it is
// GraceForLatePods. A Job that was known to be stopped before its deletion has no pod under
// way, and needs neither.
const (
	GraceWithAllPods = 5 * time.Second
	GraceForLatePods = time.Minute
)

// JobSeen is what has to be known of a Job after it is gone.
type JobSeen struct {
	Token            string // of the hold that it was last resumed for
	Started          bool
	HasAllPods       bool
	MostPods         int32 // how many pods it may have at a time; zero: not known
	HadNoPodUnderWay bool  // when it was deleted, it had no pod under way, so it gets none after that
}

// SawAllPodsOf reports whether this process has seen all pods that the Job may have under a
// hold. A Job that was not resumed for this hold got it only because it ran without the
// lock. Then it is enough that the Job has started: most such Jobs had an earlier hold that
// is over, which a new replica doesn't know.
func (s JobSeen) SawAllPodsOf(h v1alpha1.Hold) bool {
	return s.HasAllPods || s.Started && s.Token != objects.TokenText(h)
}

// DeletedFor returns for how long this process has known that a Job is deleted or decided, or that the
// hold of a leased claim has ended. If it didn't know, the time begins with this call.
func (o *Observations) DeletedFor(job types.UID) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.clock.Since(o.noteDeleted(job))
}

// noteDeleted notes that a Job is deleted, and returns when this was first known.
func (o *Observations) noteDeleted(job types.UID) time.Time {
	first, ok := o.deletedSince[job]
	if !ok {
		first = o.clock.Now()
		o.deletedSince[job] = first
	}
	return first
}

// NoteExists notes that a Job is not deleted, even if the watch said so.
func (o *Observations) NoteExists(job types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.deletedSince, job)
}

// ForgetJob removes what was seen of a Job or claim.
func (o *Observations) ForgetJob(job types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forget(job)
	o.expireDone(job)
	delete(o.renewals, job)
}

// ObserveJob notes a version of a Job.
func (o *Observations) ObserveJob(uid types.UID, f objects.JobFacts) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.jobs[uid] // a deleted Job keeps what was true before: no new pods get under way
	seen := JobSeen{
		Token:            f.Token,
		Started:          f.Started,
		HasAllPods:       f.HasAllPods || f.Deleted && before.HasAllPods,
		MostPods:         f.MostPods,
		HadNoPodUnderWay: f.Deleted && (f.Stopped || before.HadNoPodUnderWay),
	}
	if seen == (JobSeen{}) {
		delete(o.jobs, uid)
	} else {
		o.jobs[uid] = seen
	}
	if f.Deleted && o.isBehindHold(uid) {
		o.noteDeleted(uid)
	}
}

// Job returns what was last seen of a Job.
func (o *Observations) Job(uid types.UID) JobSeen {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.jobs[uid]
}

// NoteAllPods notes that a deleted Job has all the pods that it may have.
func (o *Observations) NoteAllPods(uid types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := o.jobs[uid]
	seen.HasAllPods = true
	o.jobs[uid] = seen
}

func (o *Observations) isBehindHold(uid types.UID) bool {
	for _, lock := range o.locks {
		for _, h := range lock.holds {
			if h.object == uid {
				return true
			}
		}
	}
	return false
}

// JobDeleted notes that a Job is gone. last is what it was like then; the zero value if
// that is not known. podsLeft says that it may have pods without a hold. What was seen of
// the Job is removed, unless it still decides when the hold or the pods have ended. A Job
// that was not finished is remembered for GraceForLatePods: a controller that doesn't know
// yet that it is gone may grant it the lock. And the watch on locks may show its hold only
// after the watch on Jobs has shown its end.
func (o *Observations) JobDeleted(uid types.UID, last objects.JobFacts, podsLeft bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.noteDeleted(uid)
	o.expireDone(uid)
	if last.Stopped || last.Finished {
		o.jobs[uid] = JobSeen{HadNoPodUnderWay: true}
	}
	switch {
	case podsLeft || o.isBehindHold(uid):
	case !last.Finished:
		o.deletedLately = append(o.deletedLately, uid)
	default:
		o.forget(uid)
	}
	for len(o.deletedLately) > 0 && o.clock.Since(o.deletedSince[o.deletedLately[0]]) >= GraceForLatePods {
		if !o.isBehindHold(o.deletedLately[0]) {
			o.forget(o.deletedLately[0])
		}
		o.deletedLately = o.deletedLately[1:]
	}
}

func (o *Observations) forget(job types.UID) {
	delete(o.deletedSince, job)
	delete(o.jobs, job)
}
