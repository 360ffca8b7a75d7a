package tracker

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The hold of a deleted Job outlasts its pods, because the Job controller may have a pod creation in flight.
// ShortPodCreationGrace applies if all of the Job's pods have been observed. Otherwise a creation may be delayed by a
// rate limiter or a webhook, and PodCreationGrace applies. A Job that was stopped before its deletion needs no grace
// period.
const (
	ShortPodCreationGrace = 5 * time.Second
	PodCreationGrace      = time.Minute
)

// endings records when a Job or claim ended, by lock namespace. A forged hold can make any Job appear deleted, so only
// observations from the watch apply to all namespaces.
type endings map[string]ending

// byWatch is the key of the watch's observation in endings.
const byWatch = ""

type ending struct {
	since      time.Time
	hasAllPods bool
}

// SawAllPods reports whether this process has observed every pod that a hold's Job can have. For a Job that ran without
// being resumed for this hold, it is sufficient that the Job has started. Most such Jobs had an earlier hold, which a
// new replica has not seen.
func (t *Tracker) SawAllPods(namespace string, h v1alpha1.Hold) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	job := t.jobs[h.Ref.UID]
	return job.HasAllPods || t.endings[h.Ref.UID][namespace].hasAllPods || job.Started && !job.WasResumedFor(h)
}

// MarkEnded records that a Job was deleted or its outcome was decided, or that a leased claim's hold has ended. The
// record applies to the locks of one namespace, and only the first call counts.
func (t *Tracker) MarkEnded(namespace string, job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markEnded(namespace, job)
}

// SinceEnded returns the time since MarkEnded or since the watch showed the deletion, whichever was first.
func (t *Tracker) SinceEnded(namespace string, job types.UID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(t.since(t.endings[job][namespace].since), t.since(t.endings[job][byWatch].since))
}

func (t *Tracker) markEnded(namespace string, job types.UID) {
	if t.endings[job] == nil {
		t.endings[job] = endings{}
	}
	if _, known := t.endings[job][namespace]; !known {
		t.endings[job][namespace] = ending{since: t.clock.Now()}
	}
}

// MarkExists undoes MarkEnded after a live read has found the Job.
func (t *Tracker) MarkExists(job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.endings, job)
}

// ForgetJob removes what was seen of a Job or claim.
func (t *Tracker) ForgetJob(job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forget(job)
	t.expireWork(job)
	delete(t.renewals, job)
}

// ObserveJob records a version of a Job.
func (t *Tracker) ObserveJob(uid types.UID, f protocol.JobState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.jobs[uid] // no pod creation starts after a deletion, so the earlier state still applies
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
		t.markEnded(byWatch, uid)
	}
}

// Job returns what was last seen of a Job.
func (t *Tracker) Job(uid types.UID) protocol.JobState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.jobs[uid]
}

// MarkAllPodsCreated records that a deleted Job can get no further pods. The record applies to the locks of one
// namespace.
func (t *Tracker) MarkAllPodsCreated(namespace string, job types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markEnded(namespace, job)
	t.endings[job][namespace] = ending{since: t.endings[job][namespace].since, hasAllPods: true}
}

func (t *Tracker) isHolder(uid types.UID) bool { return t.holdCounts[uid] > 0 }

// JobDeleted records a Job's deletion. last is its final state, or the zero value if unknown. podsLeft is true if it
// may still have pods without a hold.
//
// An unfinished Job is remembered for PodCreationGrace, because a replica with a stale cache may still grant it the
// lock.
func (t *Tracker) JobDeleted(uid types.UID, last protocol.JobState, podsLeft bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markEnded(byWatch, uid)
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
	for len(t.recentlyDeleted) > 0 && t.clock.Since(t.endings[t.recentlyDeleted[0]][byWatch].since) >= PodCreationGrace {
		if !t.isHolder(t.recentlyDeleted[0]) {
			t.forget(t.recentlyDeleted[0])
		}
		t.recentlyDeleted = t.recentlyDeleted[1:]
	}
}

func (t *Tracker) forget(job types.UID) {
	delete(t.endings, job)
	delete(t.jobs, job)
}
