package tracker

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// After a Job is deleted, a pod may still be under way: the Job controller had begun to
// create it. A deleted Job doesn't show when that is over. So its hold lasts a little
// longer than its pods. If this process has seen all pods that the Job may have, a live
// list finds them, and ShortPodCreationGrace is enough. If not, the creation of a pod may still
// wait in the Job controller's own rate limiter or in a webhook: then it is
// PodCreationGrace. A Job that was known to be stopped before its deletion has no pod under
// way, and needs neither.
const (
	ShortPodCreationGrace = 5 * time.Second
	PodCreationGrace      = time.Minute
)

// SawAllPods reports whether this process has observed every pod that a Job can have under a hold. A Job that was
// not resumed for the hold has it only because it ran without the lock. It then suffices that the Job has started,
// because most such Jobs had an earlier hold that a new replica can't see.
func (t *Tracker) SawAllPods(h v1alpha1.Hold) bool {
	job := t.Job(h.Ref.UID)
	return job.HasAllPods || job.Started && !job.WasResumedFor(h)
}

// MarkEnded returns for how long this process has known that a Job is deleted or decided, or that the
// hold of a leased claim has ended. If it didn't know, the time begins with this call.
func (t *Tracker) MarkEnded(job types.UID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clock.Since(t.markEnded(job))
}

// markEnded notes that a Job is deleted, and returns when this was first known.
func (t *Tracker) markEnded(job types.UID) time.Time {
	first, ok := t.endedSince[job]
	if !ok {
		first = t.clock.Now()
		t.endedSince[job] = first
	}
	return first
}

// MarkExists notes that a Job is not deleted, even if the watch said so.
func (t *Tracker) MarkExists(job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.endedSince, job)
}

// ForgetJob removes what was seen of a Job or claim.
func (t *Tracker) ForgetJob(job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forget(job)
	t.expireWork(job)
	delete(t.renewals, job)
}

// ObserveJob notes a version of a Job.
func (t *Tracker) ObserveJob(uid types.UID, f protocol.JobState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.jobs[uid] // a deleted Job keeps what was true before: no new pods get under way
	seen := protocol.JobState{
		Token:      f.Token,
		Started:    f.Started,
		HasAllPods: f.HasAllPods || f.Deleted && before.HasAllPods,
		MaxPods:    f.MaxPods,
	}
	if f.Deleted && (f.Stopped || before.Pods == protocol.NoMorePods) {
		seen.Pods = protocol.NoMorePods
	}
	if seen == (protocol.JobState{}) {
		delete(t.jobs, uid)
	} else {
		t.jobs[uid] = seen
	}
	if f.Deleted && t.isHolder(uid) {
		t.markEnded(uid)
	}
}

// Job returns what was last seen of a Job.
func (t *Tracker) Job(uid types.UID) protocol.JobState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.jobs[uid]
}

// MarkAllPodsCreated notes that a deleted Job has all the pods that it may have.
func (t *Tracker) MarkAllPodsCreated(uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := t.jobs[uid]
	seen.HasAllPods = true
	t.jobs[uid] = seen
}

func (t *Tracker) isHolder(uid types.UID) bool {
	for _, lock := range t.locks {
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
// that was not finished is remembered for PodCreationGrace: a controller that doesn't know
// yet that it is gone may grant it the lock. And the watch on locks may show its hold only
// after the watch on Jobs has shown its end.
func (t *Tracker) JobDeleted(uid types.UID, last protocol.JobState, podsLeft bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markEnded(uid)
	t.expireWork(uid)
	if last.Stopped || last.Finished {
		t.jobs[uid] = protocol.JobState{Pods: protocol.NoMorePods}
	}
	switch {
	case podsLeft || t.isHolder(uid):
	case !last.Finished:
		t.recentlyDeleted = append(t.recentlyDeleted, uid)
	default:
		t.forget(uid)
	}
	for len(t.recentlyDeleted) > 0 && t.clock.Since(t.endedSince[t.recentlyDeleted[0]]) >= PodCreationGrace {
		if !t.isHolder(t.recentlyDeleted[0]) {
			t.forget(t.recentlyDeleted[0])
		}
		t.recentlyDeleted = t.recentlyDeleted[1:]
	}
}

func (t *Tracker) forget(job types.UID) {
	delete(t.endedSince, job)
	delete(t.jobs, job)
}
