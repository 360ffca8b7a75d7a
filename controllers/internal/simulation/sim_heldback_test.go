package simulation

import (
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// holdBack and resume do what the plugin's pause and resume do to a Job.
func (r *request) holdBack() { r.mark(v1alpha1.HeldBackPrefix + "alice: wrong input") }
func (r *request) resume()   { r.mark("") }

func (r *request) mark(value string) {
	r.cluster.world.logf("%s gets the mark %q", r.name, value)
	r.editJob(func(j *batchv1.Job) {
		j.Annotations[v1alpha1.RejectedAnnotation] = value
		j.ManagedFields = append(j.ManagedFields, managedNow(`{"f:metadata":{"f:annotations":{"f:distlock.dev/rejected":{}}}}`)...)
	})
}

// holdingBack is what the stored versions of a Job have shown of its being held back.
type holdingBack struct {
	isMarked   bool          // it is held back, or has yet to rejoin the queue
	isHeldBack bool          // and has not ended
	heldUntil  time.Duration // when it was last resumed, or ended instead
	rejoined   time.Duration
	wasRunning bool
}

// joined returns when a request was created, or last rejoined the queue after it was held back.
func (r *request) joined() time.Duration { return max(r.created, r.rejoined) }

// followHoldingBack updates holdingBack, and reports a Job that is started although it has the mark.
func (c *cluster) followHoldingBack(j *batchv1.Job) {
	w := c.world
	i := slices.IndexFunc(w.requests, func(r *request) bool { return r.name == j.Name })
	if i < 0 {
		return
	}
	r := w.requests[i]
	mark, isMarked := j.Annotations[v1alpha1.RejectedAnnotation]
	isUndecided := workload.IsActive(j) && workload.Decision(j) == nil
	isRunning := !*j.Spec.Suspend
	if isMarked && isUndecided && isRunning && !r.wasRunning {
		w.failf("holding back: %s is started with the mark %q", r.name, mark)
	}
	if r.isHeldBack {
		r.heldUntil = w.now
	}
	if r.isMarked && !isMarked {
		r.rejoined = w.now
	}
	r.isMarked, r.isHeldBack, r.wasRunning = isMarked, isUndecided && strings.HasPrefix(mark, v1alpha1.HeldBackPrefix), isRunning
}

// checkTimeout reports a Job that gives up while it is held back, or whose timeout has counted that time.
func (w *world) checkTimeout(r *request) {
	const tolerance = time.Second
	timedOut := r.outcome == v1alpha1.ReasonWaitTimeout && r.heldUntil > 0 && w.strictOrder
	if timedOut && !r.isMarked && w.now-r.heldUntil < time.Duration(r.timeout)*time.Second-tolerance {
		w.failf("holding back: %s has timed out %s after it was resumed", r.name, w.now-r.heldUntil)
	}
}

// mayHaveBeenPassedBy reports whether a Job can have been held back when the start of another was decided. With faults, that
// can be long ago.
func (r *request) mayHaveBeenPassedBy(other *request) bool {
	w, decided := r.cluster.world, other.created
	if w.strictOrder {
		decided = w.now - 3*time.Second
	}
	return r.isHeldBack || r.heldUntil > max(decided, 0)
}
