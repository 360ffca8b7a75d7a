package reconciler

// This file finds out what a lock's next waiter is waiting for, such as a holder that cannot start, terminating pods or
// a cooldown. That is the lock's blocker. The leader diagnoses it after each decision, for events and for the metric
// distlock_waiting_for. No decision depends on it. Without it, a stuck lock would look like a busy one.
//
// Most blockers go away by themselves, so one is reported as persistent only after it has lasted longer than is normal.

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/report"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/serverclock"
	"github.com/distlock-dev/distlock/internal/workload"
)

// StuckIndex indexes the cached pods that can't run by the UID of their Job.
const StuckIndex = "distlock-stuck"

// StuckPodOf computes the keys of StuckIndex.
func StuckPodOf(o client.Object) []string {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil && workload.PodProblem(o.(*corev1.Pod)) != "" {
		return []string{string(owner.UID)}
	}
	return nil
}

// explanationLifetime is how long the events of a Job without a pod are cached.
const explanationLifetime = time.Minute

// blockerTracker diagnoses what blocks each lock, and tracks how long that has lasted.
type blockerTracker struct {
	cluster *Cluster
	server  *serverclock.Clock
	tracker *tracker.Tracker
	pods    *queue.Pods
}

// update diagnoses why a lock is blocked, and returns when to repeat the diagnosis. Without waiters, only a
// holder that can't run is a blocker.
func (t *blockerTracker) update(ctx context.Context, d *decision) (_ report.Blocker, recheck time.Duration) {
	b := t.diagnose(ctx, d)
	observed, why, known := t.tracker.ObserveBlocker(d.Stored.UID, b.Key())
	if b.Reason == diagnosis.ForStart && !b.Stalled && d.Jobs[b.Hold.Ref.UID].Status.Active == 0 {
		if known >= explanationLifetime {
			why = explainNoPod(ctx, t.cluster.Live, d.Jobs[b.Hold.Ref.UID])
			t.tracker.ExplainBlocker(d.Stored.UID, why)
		}
		b = b.WithRejection(d.Jobs[b.Hold.Ref.UID], why)
		if observed < b.NormalFor { // the next pod may be rejected, which no watch shows
			recheck = explanationLifetime
		}
	}
	left := max(diagnosis.Grace-max(b.Lasts, observed), b.NormalFor-observed)
	if b.Detail != "" && b.NormalFor != diagnosis.Indefinitely {
		recheck = protocol.Soonest(recheck, left)
	}
	for _, h := range d.Stored.Status.Holders { // a Job without a pod becomes a blocker after the grace period
		isJob := h.Ref != nil && d.Jobs[h.Ref.UID] != nil
		if isJob && d.Jobs[h.Ref.UID].Status.Active == 0 && len(d.Pods[h.Ref.UID].Left) == 0 {
			recheck = protocol.Soonest(recheck, diagnosis.Grace-d.heldFor(h))
		}
	}
	return report.Blocker{Blocker: b, Persistent: b.Detail != "" && left <= 0}, recheck
}

func (t *blockerTracker) diagnose(ctx context.Context, d *decision) diagnosis.Blocker {
	e := d.Effects
	contended := len(e.Waiting)+len(e.Deferred) > 0
	var next diagnosis.Wait
	if len(e.Waiting) > 0 {
		view := d.view()
		view.Pauses = nil // a pause that holds the lock is diagnosed below, and a queued one waits like any request
		next = view.Explain(e.Waiting[0])
	}
	switch {
	case next.Cause == diagnosis.CauseCooldown:
		return diagnosis.Blocker{Reason: diagnosis.ForCooldown}
	case next.Cause == diagnosis.CauseHub && len(d.OverduePods) == 0: // otherwise the hub is waiting for this cluster's holder
		return diagnosis.Blocker{Reason: diagnosis.ForHub}
	case next.Cause.IsHubProblem():
		return diagnosis.Blocker{Reason: diagnosis.ForHub, Detail: next.Text}
	case next.Cause.NeedsIntervention(), next.Cause == diagnosis.CauseBehindParent:
		return diagnosis.Blocker{Reason: diagnosis.ForRepair}
	}
	var blockers []diagnosis.Blocker
	now, _ := t.server.Now() // the times of claims, Jobs and pods are on the control plane's clocks
	withPods := t.pods.Jobs(d.Key)
	holds := d.Stored.Status.Holders
	if len(e.Waiting) > 0 && d.storedState().PassesPause(e.Waiting[0]) {
		holds = protocol.DisplayedHolds(d.Stored.Status)
	}
	for _, h := range holds {
		holder := t.describeHolder(ctx, d, h)
		if job := holder.Job; job != nil { // the cache does not show when a pod ended, so the tracker times the blocker
			holder = holder.WithPodsEnded(withPods[job.UID] != nil, now)
		}
		b := holder.Blocker(now)
		notable := b.Detail != "" || b.Reason != diagnosis.ForHolder
		delaysWaiters := contended && notable
		if b.Reason == diagnosis.ForStart || delaysWaiters {
			blockers = append(blockers, b)
		}
	}
	return diagnosis.MostUrgent(blockers)
}

// describeHolder describes a hold without sending a request.
func (t *blockerTracker) describeHolder(ctx context.Context, d *decision, h v1alpha1.Hold) diagnosis.Holder {
	holder := diagnosis.Holder{Lock: d.Key, Hold: h, Held: d.heldFor(h)}
	if h.Ref == nil {
		return holder
	}
	uid := h.Ref.UID
	holder.Job = d.Jobs[uid]
	holder.Claim = d.Claims[uid]
	holder.Pods = d.Pods[uid].Left
	holder.LatePods = d.Pods[uid].LatePods
	holder.AwaitedWork = d.AwaitedWork[uid]
	if pod, found := d.OverduePods[uid]; found {
		holder.Pods = append([]corev1.Pod{pod}, holder.Pods...)
	}
	if holder.Job == nil || len(holder.Pods) > 0 {
		return holder
	}
	var stuck corev1.PodList
	if t.cluster.Client.List(ctx, &stuck, client.InNamespace(holder.Job.Namespace), client.MatchingFields{StuckIndex: string(uid)}, client.UnsafeDisableDeepCopy) == nil {
		holder.Pods = stuck.Items
	}
	return holder
}

// explainNoPod returns the latest event about a failure to start a Job or create its pod, for example because of a
// quota. It returns "" if a pod was created since.
func explainNoPod(ctx context.Context, live client.Reader, job *batchv1.Job) string {
	var list eventsv1.EventList
	if err := live.List(ctx, &list, client.InNamespace(job.Namespace),
		client.MatchingFields{"regarding.uid": string(job.UID)}); err != nil {
		log.FromContext(ctx).Error(err, "can't determine why a Job has no pod", "job", job.Name)
		return ""
	}
	var last *eventsv1.Event
	for i := range list.Items {
		e := &list.Items[i]
		if diagnosis.IsAboutPodCreation(e.Reason) && (last == nil || objects.VersionOf(e) > objects.VersionOf(last)) {
			last = e
		}
	}
	if last == nil || !diagnosis.ExplainsNoPod(last.Reason) {
		return ""
	}
	return ": " + last.Note
}
