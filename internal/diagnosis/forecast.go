package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// This file puts protocol.StartFacts.Forecast into words. It has no rule of its own about who is stuck.

// Start is what was read about a holder's Job that is not working.
type Start struct {
	// Job is whole, and Pods include those that have ended.
	Job  *batchv1.Job
	Pods *workload.JobPods
	// CronJob is that of a scheduled run, or nil.
	CronJob *batchv1.CronJob
	// Locks are all locks of the Job.
	Locks []protocol.State
}

// Forecast is what happens to a holder unless it starts.
type Forecast struct {
	// Text consists of sentences. It is empty if there is nothing to say.
	Text string
	// Answer is what DistLock does, at the latest when a request is waiting.
	Answer protocol.StartAnswer
}

// Forecast says what happens to the Job as things are, and what a waiter or a correction would change.
func (s Start) Forecast(now time.Time) Forecast {
	if state := workload.StateOf(s.Job); !state.Started || !state.CanStart() {
		return Forecast{}
	}
	pods := s.Pods.Start(workload.WatchedStart{Now: now, Since: now})
	outdated := s.CronJob != nil && workload.MayBeOutdated(s.Job, s.CronJob) && workload.IsOutdated(s.Job, s.CronJob)
	actual := s.firstVerdict(pods, now, outdated, false)
	contended := s.firstVerdict(pods, now, outdated, true)
	corrected := s.firstVerdict(pods, now, true, false)

	deadline := workload.StartLimitsOf(s.Job, make([]v1alpha1.DistLockSpec, 1)).ActiveDeadline
	end := s.Job.Status.StartTime.Add(deadline)
	if deadline > 0 && end.After(now) && end.Before(cmp.Or(contended.At, corrected.At)) {
		return Forecast{Text: "Because of activeDeadlineSeconds, Kubernetes fails this Job at " + TimeText(end) + " unless it starts and finishes by then."}
	}

	var sentences []string
	switch {
	case actual.Answer == protocol.FailAsOutdated:
		sentences = append(sentences, "The CronJob has another pod spec now, so "+s.action(actual, pods, now))
	case actual.Answer != protocol.GoOn:
		sentences = append(sentences, s.action(actual, pods, now))
	case contended.Answer != protocol.GoOn:
		sentences = append(sentences, "If it blocks a waiter, "+s.action(contended, pods, now))
	}
	switch {
	case s.CronJob == nil, actual.Answer == protocol.FailAsOutdated, pods.Fault == protocol.NoFault:
	case corrected.Answer == protocol.FailAsOutdated:
		sentences = append(sentences, "If you correct the CronJob's pod spec, "+s.action(corrected, pods, now))
	default:
		sentences = append(sentences, "Correcting the CronJob does not end this hold.")
	}
	return Forecast{Text: strings.Join(sentences, " "), Answer: contended.Answer}
}

// firstVerdict returns the earliest forecast among the Job's locks, each of which judges it separately.
func (s Start) firstVerdict(pods protocol.StartingPods, now time.Time, outdated, assumeWaiter bool) (first protocol.StartVerdict) {
	resumed := s.Job.Status.StartTime.Add(time.Second) // it is truncated
	var specs []v1alpha1.DistLockSpec
	for _, l := range s.Locks {
		specs = append(specs, l.Spec)
	}
	for i, l := range s.Locks {
		h, holds := l.Hold(protocol.JobOwner(s.Job.Name, s.Job.UID))
		verdict := protocol.StartFacts{
			Scheduled: request.IsScheduledRun(s.Job),
			CronJob:   &protocol.CronJobChange{PodSpec: outdated},
			Holder: &protocol.StartingHolder{
				StartLimits:  workload.StartLimitsOf(s.Job, slices.Concat(specs[i:], specs[:i])),
				BlocksWaiter: assumeWaiter || blocksStoredWaiter(l),
				Held:         now.Sub(h.AcquireTime.Time),
				Now:          now,
				Resumed:      resumed,
				FirstGranted: cmp.Or(request.FromJob(s.Job).FirstGranted, resumed),
				Pods:         &pods,
			},
		}.Forecast()
		isEarlier := first.Answer == protocol.GoOn || verdict.At.Before(first.At)
		if holds && verdict.Answer != protocol.GoOn && isEarlier {
			first = verdict
		}
	}
	return first
}

// blocksStoredWaiter reports whether a lock's holds leave no room for a request in its stored queue.
func blocksStoredWaiter(l protocol.State) bool {
	var queue protocol.Observed
	for _, w := range l.Status.Queue {
		queue.Requests = append(queue.Requests, protocol.Request{Waiter: w})
	}
	l.Spec.Hub = nil // the hub's queue is unknown
	return l.HoldsBlockWaiter(queue, nil)
}

// action returns the end of a sentence, such as "DistLock fails this run at 2026-01-05T14:32:00Z unless it starts."
func (s Start) action(v protocol.StartVerdict, pods protocol.StartingPods, now time.Time) string {
	verb, subject, when := "fails", "Job", "at "+TimeText(v.At)
	switch {
	case v.Answer == protocol.Requeue && pods.FailsIfRevoked:
		verb = "revokes the hold of"
	case v.Answer == protocol.Requeue:
		verb = "requeues"
	}
	if request.IsScheduledRun(s.Job) {
		subject = "run"
	}
	mayBeLater := s.Pods.UnseenRestart(now).Sub(cmp.Or(pods.Since, s.Job.Status.StartTime.Time)) > Grace
	switch {
	case !v.At.After(now) && mayBeLater:
		when = "within one start timeout"
	case !v.At.After(now):
		when = "within seconds"
	case pods.SinceIsObserved: // the controller has been watching for longer
		when = "by " + TimeText(v.At)
	case mayBeLater:
		when += " or later"
	}
	return fmt.Sprintf("DistLock %s this %s %s unless it starts.", verb, subject, when)
}

// WithOverduePod returns the blocker of a Job without a pod as a problem, if its ended pods show that the next one is overdue.
func (s Start) WithOverduePod(b Blocker, now time.Time) Blocker {
	podlessSince := cmp.Or(lastStatusWrite(s.Job), now) // a pod that is gone was lost before that
	mayHaveWorked := hasHadPod(s.Job) || workload.IgnoresPods(s.Job)
	due := s.Pods.Start(workload.WatchedStart{Now: now, Since: podlessSince, MayHaveWorked: mayHaveWorked}).Since
	if s.Job.Status.StartTime == nil {
		return b
	}
	if late := min(now.Sub(due), now.Sub(s.Job.Status.StartTime.Time)); late > podCreationTime {
		b.Lasts = late
		b.NormalFor = 0
	}
	return b
}

// lastStatusWrite returns when a whole Job's status last changed, or zero if its managed fields don't show that.
func lastStatusWrite(job *batchv1.Job) (last time.Time) {
	for _, m := range job.ManagedFields {
		if m.Subresource == "status" && m.Time != nil && m.Time.After(last) {
			last = m.Time.Time
		}
	}
	return last
}

// WithForecast begins the remedy of a holder's blocker with a forecast. If DistLock is going to act, the remedy ends with
// the command that does so now. A scheduled run that no start timeout covers gets a command too, because it can block the
// lock indefinitely.
func (h Holder) WithForecast(b Blocker, f Forecast) Blocker {
	holder := attribution.NameOf(h.Owner, h.Ref)
	hasIdlePod := b.Reason == ForHolder && len(h.Pods) > 0 && !h.IsWorking() // an init container counts as work
	switch {
	case f.Answer == protocol.GoOn && hasIdlePod && request.IsScheduledRun(h.Job):
		b.Remedy = remedy.DeleteUnstartedRuns.Text(h.Pods[0].Name, h.Lock.Namespace, h.Lock.Name, holder)
	case f.Answer == protocol.GoOn:
	case request.IsScheduledRun(h.Job):
		b.Remedy = h.StartRemedy()
	case f.Answer == protocol.Requeue:
		b.Remedy = remedy.RequeueJob.Text(h.Lock.Namespace, h.Lock.Name, holder)
	default:
		b.Remedy = remedy.FailJob.Text(h.Lock.Namespace, h.Lock.Name, holder)
	}
	b.Remedy = strings.TrimSpace(f.Text + " " + b.Remedy)
	return b
}
