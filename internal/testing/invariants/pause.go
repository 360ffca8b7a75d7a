package invariants

// A Job that names the pause that holds its lock is the only exception to exclusion and order.

import (
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const pausePrefix = "distlock-pause-"

func isPause(ref *v1alpha1.ObjectRef) bool {
	return ref != nil && ref.Kind == "LockClaim" && strings.HasPrefix(ref.Name, pausePrefix)
}

// namedPause returns the name of the claim of the pause that a Job names. Without an ID, no claim has that name.
func namedPause(l *v1alpha1.DistLock, j *batchv1.Job) string {
	return pausePrefix + l.Name + "." + j.Annotations[v1alpha1.DuringPauseAnnotation]
}

// passesPause reports whether one of a lock's holds belongs to a Job that names the pause that is the last holder. A deleted
// Job is no longer known, and counts as naming it.
func (w *checker) passesPause(l *v1alpha1.DistLock, h v1alpha1.Hold) bool {
	last := l.Status.Holders[len(l.Status.Holders)-1].Ref
	if h.Ref == nil || h.Ref.Kind != "Job" || !isPause(last) {
		return false
	}
	j, known := w.jobs[h.Ref.UID]
	return !known || namedPause(l, j.Job) == last.Name
}

// holdsWithoutPassedPause returns a lock's holds, but leaves out that of a pause if all the others pass it.
func (w *checker) holdsWithoutPassedPause(l *v1alpha1.DistLock) []v1alpha1.Hold {
	all := l.Status.Holders
	if len(all) < 2 {
		return all
	}
	others := all[:len(all)-1]
	if slices.ContainsFunc(others, func(h v1alpha1.Hold) bool { return !w.passesPause(l, h) }) {
		return all
	}
	return others
}

// mayOvertake reports whether a hold passes a pause, and a waiter is neither another pause nor a Job that passes it too.
func (w *checker) mayOvertake(l *v1alpha1.DistLock, h v1alpha1.Hold, waiter *v1alpha1.ObjectRef) bool {
	if waiter == nil || !w.passesPause(l, h) || isPause(waiter) {
		return false
	}
	_, known := w.jobs[waiter.UID]
	return !known || !w.passesPause(l, v1alpha1.Hold{Ref: waiter})
}

// namesEndedPause reports whether a waiter is a Job whose pause has ended between two versions of a lock. It then returns to its
// own position.
func (w *checker) namesEndedPause(l, before *v1alpha1.DistLock, waiter *v1alpha1.ObjectRef) bool {
	j, known := w.jobs[waiter.UID]
	return known && hasPause(before, namedPause(l, j.Job)) && !hasPause(l, namedPause(l, j.Job))
}

// hasPause reports whether the pause whose claim has this name holds a lock, or is in its stored queue.
func hasPause(l *v1alpha1.DistLock, name string) bool {
	isNamed := func(ref *v1alpha1.ObjectRef) bool { return isPause(ref) && ref.Name == name }
	holds := slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return isNamed(h.Ref) })
	return holds || slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return isNamed(w.Ref) })
}
