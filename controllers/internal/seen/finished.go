package seen

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// finishedWork outlives its Job or claim, which may be deleted before a reconcile reads it.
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

// NoteDone records that the run-once work of a Job or claim has succeeded. It ignores empty work.
func (o *Observations) NoteDone(object types.UID, work string) {
	if work == "" {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.finished.work[object] = work
}

// Done returns the work that NoteDone recorded for an object, or "".
func (o *Observations) Done(object types.UID) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.finished.work[object]
}

// expireDone schedules the removal of a deleted object's work, and removes expired entries.
func (o *Observations) expireDone(object types.UID) {
	f := &o.finished
	if f.work[object] != "" {
		f.deleted = append(f.deleted, deletion{object, o.clock.Now()})
	}
	for len(f.deleted) > 0 && o.clock.Since(f.deleted[0].at) >= keepFinishedWork {
		oldest := f.deleted[0].object
		if f.deleted = f.deleted[1:]; o.isBehindHold(oldest) {
			f.deleted = append(f.deleted, deletion{oldest, o.clock.Now()})
		} else {
			delete(f.work, oldest)
		}
	}
}
