package tracker

// Run-once work is named work that must not be repeated after it has succeeded (rule: once). The watches record each
// success here, and the reconcile that ends the hold stores it in the lock. Without this file, a Job or claim that is
// deleted in between would take its success with it, and the work could run again.

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// finishedWork records succeeded run-once work. It outlives its Job or claim, which may be deleted before a reconcile
// reads it.
type finishedWork struct {
	work    map[types.UID]string
	deleted []deletion // oldest first
}

type deletion struct {
	object types.UID
	at     time.Time
}

// keepFinishedWork is how long the work of a deleted object is kept if the object has no known
// hold. The watch on locks may show the hold later.
const keepFinishedWork = 10 * time.Minute

// RecordSuccess records that the run-once work of a Job or claim has succeeded. It ignores empty work.
func (t *Tracker) RecordSuccess(object types.UID, work string) {
	if work == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished.work[object] = work
}

// SucceededWork returns the work that RecordSuccess recorded for an object, or "".
func (t *Tracker) SucceededWork(object types.UID) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished.work[object]
}

// expireWork schedules the removal of a deleted object's work, and removes expired entries.
func (t *Tracker) expireWork(object types.UID) {
	f := &t.finished
	if f.work[object] != "" {
		f.deleted = append(f.deleted, deletion{object, t.clock.Now()})
	}
	for len(f.deleted) > 0 && t.clock.Since(f.deleted[0].at) >= keepFinishedWork {
		oldest := f.deleted[0].object
		f.deleted = f.deleted[1:]
		if t.holdCounts[oldest] > 0 {
			f.deleted = append(f.deleted, deletion{oldest, t.clock.Now()})
		} else {
			delete(f.work, oldest)
		}
	}
}
